// SPDX-License-Identifier: Apache-2.0
// NodeIdentity: who this chunkd is, kept in each of its data directories, which are locked while it
// runs: one whose disk is dead does not keep it from starting with the others. (The store has the
// subdirectory `store` of each data directory to itself.)
//
// File `chunkd.identity`, text: "format" with kRevision, "node N", "uuid HIGH LOW", "cluster HIGH
// LOW" (0 0 until the first registration), "obeyed" and a Standing (not before the first
// heartbeat), "sum" with the XXH3-64 of the lines before, one per
// line, decimal.
// There is a second one, `chunkd.identity.copy`: if one is lost or damaged the other one counts.
// A new standing goes only to the first, so that one power cut cannot tear both.
// The lock is what entitles a start to a new incarnation: nobody else can be running on these
// directories [33]. single-thread: the chunkd loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include <array>
#include <functional>
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/prng.h"
#include "common/env/file_system.h"

namespace lumeofs::chunkd {

// Replaces a small file on a data disk without waiting for it. Errors are ignored.
using SaveLater = std::function<void(const std::string& path, View bytes)>;

class NodeIdentity {
public:
    static constexpr uint32_t kRevision = 2;  // of the file

    // Locks `dirs` and reads or makes the identity. config: it belongs to another node, or another
    // release has written it. busy:
    // another process runs on one. corrupt: unreadable. io: none of them can be used, or one cannot
    // and the others do not know who they belong to.
    static Result<std::unique_ptr<NodeIdentity>> open(FileSystem& fs,
                                                      const std::vector<std::string>& dirs,
                                                      NodeId node,
                                                      Prng& random);
    // Durable when it returns. config: the directory belongs to another cluster.
    Status join_cluster(uint64_t high, uint64_t low);
    // The newest standing of the metadata that a leader has told: metad/service/old_metadata.h.
    // That of a new leader is written at once, a later one of the same leader now and then.
    using Standing = std::array<uint64_t, 4>;  // generation, term, index, reign
    const Standing& obeyed() const { return obeyed_; }
    void obey(const Standing& standing, Nanos now, const SaveLater& save);
    void save_obeyed(const SaveLater& save);

    // For a directory that is added while running: a worker calls check_owner() and claim() on a
    // detached copy, which the loop then takes in.
    std::unique_ptr<NodeIdentity> detached() const;
    Status check_owner(const std::string& dir) const;  // config: of another node or cluster
    Status claim(const std::string& dir);
    void take_in(NodeIdentity& detached);
    std::unique_ptr<FileLock> release(const std::string& dir);  // null if it had none
    std::vector<std::string> dirs() const;

    uint64_t uuid_high = 0;
    uint64_t uuid_low = 0;
    uint64_t cluster_high = 0;
    uint64_t cluster_low = 0;
    bool has_cluster() const { return cluster_high != 0 || cluster_low != 0; }

private:
    NodeIdentity(FileSystem& fs, NodeId node) : fs_(fs), node_(node) {}
    Status lock(const std::string& dir);
    std::string encode() const;
    Status save();
    Status save_file(const std::string& name);
    Result<NodeId> parse(const Result<Bytes>& file);

    FileSystem& fs_;
    const NodeId node_;
    std::vector<std::string> paths_;  // in the directories that can be used
    std::vector<std::unique_ptr<FileLock>> locks_;
    Standing obeyed_ = {}, saved_ = {};
    Nanos saved_at_ = 0;
};

}  // namespace lumeofs::chunkd
