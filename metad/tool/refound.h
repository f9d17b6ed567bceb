// SPDX-License-Identifier: Apache-2.0
// A new group of metads on old metadata: for a restore, and where the majority is lost for good.
//
// The image gets the order to be adopted (metad/service/old_metadata.h) before anybody can see it:
// so no id or epoch is given twice, all sessions end, and unknown chunks stay [18]. Its metad is
// the only voter of a group with a new name, which no disk of the old one can enter. The others
// are learners whose disks are unknown: each is taken in when it comes empty.
//
// Crash argument. All is made, and synced, beside the old log and state. While the two are
// exchanged data_dir/restoring is there, and no metad starts. The old ones are only renamed.
// The mark names their folder, so that the next run of the tool can put them back.
// Blocking; single-thread: main.
#pragma once

#include "metad/tool/image.h"

namespace lumeofs::metad::tool {

// The lock of a data_dir. When it goes, all that root has made there is its owner's.
class HeldDataDir {
public:
    static Result<std::unique_ptr<HeldDataDir>> take(FileSystem& fs, const std::string& dir);
    ~HeldDataDir();

    std::string scratch() const { return dir_ + "/scratch-"; }
    // The part that a volume has. It must go before this object does.
    Result<std::unique_ptr<HeldDataDir>> volume(uint32_t group);
    // Both give the folder that has the old metadata now; "" if there was none.
    Result<std::string> set_aside();
    // Requires: `image` lies at scratch().
    Result<std::string> refound(Image image, const LaterKeys& keys);
    // Gives a file that root has written to the owner of the data_dir.
    void hand_over(const std::string& path) const;

private:
    HeldDataDir(FileSystem& fs, std::string dir) : fs_(fs), dir_(std::move(dir)) {}
    Result<std::string> exchange(const std::string& fresh);
    Status move(const std::string& from, const std::string& to);
    Status undo_exchange();

    FileSystem& fs_;
    const std::string dir_;
    uint32_t uid_ = 0, gid_ = 0;
    std::unique_ptr<FileLock> lock_;
};

// busy if something listens where one of these metads would.
// Only a host that refuses the connection has stopped its metad, unless the hosts are `lost`.
Status check_stopped(const std::vector<raft::Member>& metads, bool lost);

// Prints a warning if the restored volume is the primary of a mirror.
void tell_of_mirror(const Image& image);

}  // namespace lumeofs::metad::tool
