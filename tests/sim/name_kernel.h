// SPDX-License-Identifier: Apache-2.0
// NameKernel: what Linux does between programs and a mount, as far as names and attributes go.
//
// - It keeps both for the time that an answer states. A rename takes a name's time with it.
// - Before it uses a name it looks at the attributes of the directory.
// - A change holds the locks of its directories. An order to expire a name waits for that lock.
// - A name that it had is looked up again without the lock. That answer may be taken in late, and
//   after an order. Late attributes are dropped if an order has come since they were asked for.
//
// It dies with its client. single-thread: the simulation.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class NameKernel {
public:
    using Name = std::pair<InodeId, std::string>;  // in that directory
    template <typename T>
    struct Kept {
        T value;
        Nanos until = 0;
    };

    // `expires`: it obeys orders about names.
    NameKernel(Process& client, Prng random, bool expires);

    void look_up(const Name& name, const client::Done<InodeId>& done);
    void stat(InodeId ino, const client::Done<client::Attr>& done);
    // `change` runs under the locks, and is given what frees them.
    void with_locks(std::set<InodeId> directories, const std::function<void(Task)>& change);
    // It learns these from changes of its own.
    void named(const Name& name, const client::Attr& attr, Nanos answered);
    void moved(const Name& from, const Name& to);
    void removed(const Name& name) { names_.erase(name); }
    void forget_names() { names_.clear(); }
    void changed(InodeId ino);

    // Only what a program could use without a question.
    std::map<Name, InodeId> names() const;
    std::vector<client::Attr> attrs() const;

private:
    void find(const Name& name, const client::Done<InodeId>& done);
    bool has_attr(InodeId ino) const;
    void late(Task task);
    void lock(InodeId dir, Task then);
    void unlock(InodeId dir);
    void expire(InodeId dir, std::vector<std::string> names, const Task& done);
    void keep(const client::Attr& attr, Nanos answered, uint64_t asked);

    Loop& loop_;
    client::Vfs& vfs_;
    Prng random_;
    std::map<Name, Kept<InodeId>> names_;
    std::map<InodeId, Kept<client::Attr>> attrs_;
    std::map<InodeId, uint64_t> changed_;  // when, by version_
    uint64_t version_ = 0;
    std::map<InodeId, std::deque<Task>> locked_;  // and who waits
};

}  // namespace lumeofs::sim
