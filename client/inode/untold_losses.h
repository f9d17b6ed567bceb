// SPDX-License-Identifier: Apache-2.0
// UntoldLosses: what was answered from memory and then lost, until those whom it concerns know.
//
// Each kind of call is told once: a reader does not use up the error of an fsync.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::wire {
struct SavedLossesT;
}

namespace lumeofs::client {

class UntoldLosses {
public:
    void note(const Status& error);  // any loss
    // A failed write-back. Even if a close reports it, a program that exits cannot act on that, so
    // it stays for a rename, link or fsync. After an early close, the next open gets it too.
    void note_data(InodeId ino, const Status& error, bool closed_early);
    void note_change(InodeId touched, int32_t thread);
    void forget_data(InodeId ino) { data_.erase(ino); }  // it is written anew
    void forget_threads(const std::function<bool(int32_t)>& has_ended);

    // --- Each returns the error that such a call gets now.
    enum class Use : uint8_t { open, fsync, new_name };  // that is a link or a rename
    Status tell_data(InodeId ino, Use use);
    Status tell_fsync(InodeId ino, int32_t thread);
    Status tell_sync_of_all(uint32_t uid);
    Status tell_unmount() const;

    bool fails_new_name(InodeId ino) const;
    bool any_data() const { return !data_.empty(); }
    uint64_t data_told() const { return data_told_; }

    // --- For a successor process. The first three concern losses that no call has reported.
    bool has_data(InodeId ino) const { return data_.contains(ino) && data_.at(ino).told.empty(); }
    bool has_change(InodeId ino) const { return touched_.contains(ino) && users_told_.empty(); }
    std::vector<InodeId> inodes() const;
    void save(wire::SavedLossesT* saved) const;
    void restore(const wire::SavedLossesT& saved);
    void note_crash(uint64_t inodes) { lost_in_crash_ = inodes; }
    uint64_t lost_in_crash() const { return lost_in_crash_; }

private:
    struct LostData {
        Status error;
        std::set<Use> told;
        bool ends_at_fsync = false;  // its writer still had the file open, and may write it again
    };

    std::map<InodeId, LostData> data_;
    std::set<InodeId> touched_;
    std::set<int32_t> threads_;
    Status last_;
    std::set<uint32_t> users_told_;  // of the last one, by a sync of all
    uint64_t data_told_ = 0;
    uint64_t lost_in_crash_ = 0;
};

}  // namespace lumeofs::client
