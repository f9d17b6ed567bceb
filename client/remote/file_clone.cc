// SPDX-License-Identifier: Apache-2.0
// The clone of one file. Sharing can take several steps, and some data is copied instead, so a
// writer could leave the clone in a state that the source never had. If the source has changed
// meanwhile, it is therefore cloned again, from a snapshot of its directory.
#include <sys/stat.h>

#include <utility>

#include "client/base/view_numbers.h"
#include "client/remote/data_clone.h"
#include "client/remote/inside.h"
#include "common/base/inode_flags.h"

namespace lumeofs::client {

class RemoteFs::FileClone {
public:
    FileClone(RemoteFs& fs, InodeId directory, std::string name)
        : fs_(fs), in_(*fs.inside_), directory_(directory), name_(std::move(name)) {}
    FileClone(const FileClone&) = delete;
    FileClone& operator=(const FileClone&) = delete;
    ~FileClone() { discard(); }

    Result<Cloned> run(const std::string& source) {
        LFS_ASSIGN(const Attr file, fs_.find(source));
        LFS_ASSIGN(const bool has_changed, stage(file.ino));
        if (!has_changed) return publish();
        const Result<Attr> frozen = find_in_snapshot(source, file);
        cloned_.snapshot_refusal = frozen.status();
        const Status staged = frozen ? stage(frozen->ino).status() : Status();
        Result<Cloned> cloned = staged.is_ok() ? publish() : Result<Cloned>(staged);
        const Status removed = in_.remove_snapshot(snapshot_);
        if (cloned) LFS_TRY(removed);
        return cloned;
    }

private:
    Result<Attr> find_in_snapshot(const std::string& source, const Attr& file) {
        LFS_ASSIGN(const Location at, follow_links(fs_, source));
        LFS_ASSIGN(const Attr above, fs_.find({at.parent, ""}));
        LFS_ASSIGN(snapshot_, in_.take_snapshot(above));
        LFS_ASSIGN(const Attr found, fs_.find_link({snapshot_.top.ino, at.name}));
        // A snapshot shows other inode numbers, so the time of creation identifies the file.
        if (!S_ISREG(found.mode) || found.btime_ns != file.btime_ns)
            return Status(Errc::stale, "another file has taken its name");
        return found;
    }

    // Fills an unnamed file. Returns whether the source has changed meanwhile.
    Result<bool> stage(InodeId source) {
        discard();
        LFS_ASSIGN(from_, fs_.open(source));
        LFS_ASSIGN(const Attr before, attributes_of_source());
        // The clone would be marked too, and so could not get its name.
        if ((before.flags & InodeFlags::kLostData) != 0)
            return Status(Errc::io, "the source has lost data; write it anew, or `touch` it");
        LFS_ASSIGN(to_,
                   in_.call<Result<Opened>>(&Vfs::create,
                                            directory_,
                                            std::string(),
                                            before.mode & 0777,
                                            1 | OpenMode::kNameless));
        const uint64_t shared_before = in_.bytes_shared();
        LFS_ASSIGN(const uint64_t size, DataClone(in_, from_->handle, *to_).run(before));
        cloned_ = {size, in_.bytes_shared() - shared_before};
        if (ViewNumbers::is_view(source)) return false;
        LFS_ASSIGN(const Attr after, attributes_of_source());
        return after.ctime_ns != before.ctime_ns || after.size != before.size;
    }

    Result<Attr> attributes_of_source() {
        return in_.call<Result<Attr>>(&Vfs::getattr, from_->attr.ino, from_->handle);
    }

    // A link has the data written first.
    Result<Cloned> publish() {
        const Status linked =
            in_.call<Result<Attr>>(&Vfs::link, to_->attr.ino, directory_, name_).status();
        discard();
        LFS_TRY(linked);
        return cloned_;
    }

    void discard() {
        for (std::optional<Opened>* file : {&from_, &to_}) {
            if (const auto opened = std::exchange(*file, std::nullopt)) fs_.close(opened->handle);
        }
    }

    RemoteFs& fs_;
    Inside& in_;
    const InodeId directory_;
    const std::string name_;
    std::optional<Opened> from_, to_;
    Inside::CloneSnapshot snapshot_;
    Cloned cloned_;
};

void RemoteFs::end_clones_if(bool (*is_interrupted)()) { inside_->is_interrupted = is_interrupted; }

Result<RemoteFs::Cloned> RemoteFs::clone(const std::string& source, const std::string& path) {
    LFS_ASSIGN(const Location at, locate(path));
    Result<Cloned> cloned = FileClone(*this, at.parent, at.name).run(source);
    if (!cloned) return cloned.status().with_context(path);
    return cloned;
}

}  // namespace lumeofs::client
