// SPDX-License-Identifier: Apache-2.0
// Nester: a program that makes a directory, a *nest*, fills it, lists it and empties it, while the
// other clients try to remove it.
//
// - A nest in which a file was made is not removed.
// - A listing shows each file once, also in pieces between which the lease goes, and none that was
//   removed.
// - An extended attribute of a new file stays.
// - In a nest with a default ACL, a new file has the inherited ACL (N4, N17).
// - A file that is removed while it is open can be written and synced.
// - Once a leader job has removed the nest, no cache shows it or its files.
//
// single-thread: the simulation.
#pragma once

#include <set>
#include <string>

#include "tests/sim/program.h"

namespace lumeofs::sim {

class Nester : public Program {
public:
    using Remove = std::function<void(const std::string& nest)>;  // another client tries it

    Nester(Cluster& cluster, size_t client, Prng random, Remove let_remove);

    void try_to_remove(const std::string& nest);
    InodeId nest() const { return nest_; }

private:
    void round() override;
    void fill(size_t files);
    void list(uint64_t cookie, const std::multiset<std::string>& seen, const Task& next);
    Bytes mark() const { return {name_.begin(), name_.end()}; }
    void read_mark();
    bool has_default_acl() const { return name_.back() % 2 == 0; }
    void read_acl();
    void use_removed();
    void clear();
    void remove_by_job();
    void await_job(uint64_t id);

    const Remove let_remove_;
    InodeId nest_;
    InodeId marked_;
    std::multiset<std::string> files_;
};

}  // namespace lumeofs::sim
