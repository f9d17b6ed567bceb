// SPDX-License-Identifier: Apache-2.0
// KernelView: what the kernel was *lent*: names and attributes that it uses without asking.
//
// I7 holds at the kernel (N10) because all that is lent lies under a read lease and inside its
// time, and a recall is obeyed only when the kernel has nothing of the inode any more [25 names in
// the kernel]. Either it was told to forget, or the time is over.
//
// The kernel takes an answer in when the program's thread runs next. An order to forget that comes
// before is lost [66 a late answer]. So no order is given before the last answer is kSettle old.
//
// An order about names waits for the lock of their directory. A change of ours may hold that, and
// wait for a recall that waits likewise [67 two locked directories]. Then a *gate* stands in for
// the order. The kernel checks the rights of a directory before it uses a name in it. It is made to
// forget those, which takes no lock, and its question about them waits until the order is obeyed.
// The next change of ours may ask that question under the lock, and then waits until the names are
// over. So a directory that we change lends them for a short time.
// single-thread: the loop.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "client/base/types.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class KernelView {
public:
    static constexpr Nanos kSettle = 40 * kMillisecond;
    static constexpr Nanos kTime = kSecond;
    static constexpr Nanos kTimeToWaitOut = 50 * kMillisecond;  // of names that cannot be expired
    static constexpr Nanos kBusy = 100 * kMillisecond;  // since a change of ours in the directory
    // For the permission check that ends a create. The kernel rounds it up to one tick.
    static constexpr Nanos kTimeOfNewFile = kMillisecond;

    explicit KernelView(OwnLoop& loop) : loop_(loop) {}

    void set_kernel(KernelCaches kernel) { kernel_ = std::move(kernel); }

    void set_lending(bool lends) { lends_ = lends; }

    // Requires: a read lease that lasts until then. For how long it is lent; 0: not at all.
    // `thread` receives the answer; it is not positive if it is unknown.
    Nanos lend_attr(InodeId ino, Nanos lease_until, int32_t thread = 0, Nanos most = kTime);
    Nanos lend_name(InodeId dir, const std::string& name, Nanos lease_until);
    // Before the kernel is told an ACL, or that there is none. It keeps that without any time.
    void tell_acl(InodeId ino, bool leased);

    // A rename of this mount takes the time of a name with it. False: the name is not lent.
    bool lend_as(InodeId dir,
                 const std::string& name,
                 InodeId new_dir,
                 const std::string& new_name);
    // Before such a rename is answered by the leader. Behind a gate the name may have meant another
    // file than the kernel believes, and must not get out.
    void renamed_between(InodeId dir, InodeId other);
    // For a while nothing of it is lent.
    void hold_back(InodeId ino, Nanos time = kHeldBack);
    void hold_back_as(InodeId ino, InodeId other);
    // Before a change of this mount is answered: the kernel would take a late answer in after it.
    // The thread that waits for the change has taken in all of its own.
    void changes(InodeId ino, int32_t thread = 0);
    void names_change(InodeId dir);  // by this mount
    // It changes, and the kernel does not know.
    void forget_attr(InodeId ino);

    // --- the end of read leases
    void take_back(InodeId ino, Task done);
    bool try_take_back(InodeId file);       // false: that would have to wait
    bool is_taken_back(InodeId ino) const;  // just now
    // A change that holds the lock of the directory waits for the leader.
    void close_gate(InodeId dir);
    bool is_gated(InodeId dir) const;
    void wait_at_gate(InodeId dir, Task then) {
        inodes_.at(dir).questions.push_back(std::move(then));
    }
    bool may_have(InodeId ino) const { return inodes_.contains(ino); }
    void forget_acls();
    std::vector<InodeId> lent() const;  // ascending
    Nanos until_all() const { return until_all_; }

    void tick();
    uint64_t waited_out() const { return waited_out_; }  // orders that came too late

private:
    static constexpr Nanos kHeldBack = 10 * kSecond;

    struct Lent {
        Nanos told = 0;  // last
        Nanos attr_until = 0;
        int32_t attr_thread = 0;        // the last one that was told the attributes
        Nanos attr_settled = 0;         // when it has surely taken them in
        Nanos others_attr_settled = 0;  // the same for all other threads
        bool is_new_file = false;
        Nanos names_until = 0;
        Nanos held_back_until = 0;
        Nanos busy_until = 0;
        std::unordered_map<std::string, Nanos> names;  // until when
        bool acl = false;
        bool taken_back = false;  // just now; the rest is for that time
        bool gated = false;
        std::vector<Task> recalls;
        std::vector<Task> questions;  // at the gate
        uint64_t order = 0;           // number of the one under way
        bool renamed = false;         // a name was added since
    };

    Nanos lend(Lent& lent, Nanos most, Nanos lease_until);
    void give_order(InodeId ino);
    void end_order(InodeId ino, uint64_t order, bool in_time);

    OwnLoop& loop_;
    KernelCaches kernel_;
    std::unordered_map<InodeId, Lent> inodes_;
    bool lends_ = true;
    Nanos until_all_ = 0;
    Nanos new_files_held_back_until_ = 0;  // one of them has delayed a recall
    uint64_t last_order_ = 0;
    uint64_t waited_out_ = 0;
};

}  // namespace lumeofs::client
