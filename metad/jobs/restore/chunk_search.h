// SPDX-License-Identifier: Apache-2.0
// ChunkSearch: one pass of the ChunkLocator. Each stage begins when the one before has ended.
//
//   1. The online chunkds list their replicas and shards, including their trash.
//   2. A scan of the chunk table finds the chunks that are not where the metadata expects them.
//   3. The chunkds describe what they have of those, and of chunks newer than the metadata.
//   4. Missing chunks are undeleted and relinked. A file that cannot get its restored contents back
//      is linked to the newest successor of each of its chunks, so that it does not mix two times.
//
// single-thread: the metad loop.
#pragma once

#include <deque>

#include "metad/chunks/state/chunk_scan.h"
#include "metad/jobs/base/job.h"
#include "metad/jobs/restore/chunk_sources.h"

namespace lumeofs::metad {

class ChunkSearch : public std::enable_shared_from_this<ChunkSearch> {
public:
    struct Outcome {
        bool failed = false;     // a request or a command: the pass must be repeated
        bool found_all = true;   // no chunk is missing
        bool undecided = false;  // a link awaits offline chunkds
        uint64_t relinked = 0;
        std::set<ChunkId> newer;  // relinked to data that may be newer than the metadata
    };

    // Destroying it cancels the pass.
    ChunkSearch(Asker& asker, const LeaderParts& parts, ChunkId last_restored);
    void start(std::function<void(const Outcome&)> done);

private:
    using Stage = void (ChunkSearch::*)();
    using TakeReply = std::function<Status(const ApiAnswer&)>;  // an error repeats the request
    struct Link {
        ChunkId chunk, replaces;
        ChunkSource source;
    };

    template <typename F>
    auto while_running(F callback);
    void later(Stage stage);
    void begin_requests(Stage then);
    void end_request();
    void ask(NodeId node, const ApiRequest& request, const TakeReply& take, int tries_left = 2);
    std::string dequeue_addresses(NodeId node, size_t batch);

    void list(NodeId node, const std::string& from);
    void note_listed(NodeId node, const InventoryItem& item);
    bool may_mix_times(const ChunkRow& row) const;
    void scan();
    bool is_missing(const ChunkRow& row) const;
    bool may_lack_uncommitted(const ChunkRow& row) const;
    bool can_decide(const ChunkRow& row) const;
    void describe();
    void describe_queued(NodeId node);
    void choose_sources();
    void choose_source_of(const ChunkRow& row,
                          const std::vector<FoundCopy>& copies,
                          const std::vector<NodeId>& nodes);
    void choose_successors();
    void undelete();
    void undelete_queued(NodeId node);
    void commit();
    void committed(const Link& link);

    Asker& asker_;
    const LeaderParts parts_;
    Leader& leader_;
    const ChunkId last_restored_, first_new_;
    const bool is_first_;  // later passes replace no intact chunk: clients have seen it
    std::function<void(const Outcome&)> done_;
    Outcome outcome_;
    size_t pending_ = 0;
    Stage next_stage_ = nullptr;
    std::set<NodeId> responding_;
    std::map<NodeId, std::vector<std::string>> queued_;  // addresses for the next requests

    std::map<ChunkId, uint32_t> in_place_;  // by chunk: holders that have their replica or shard
    std::set<ChunkId> advanced_;            // by a write or a repair
    std::set<InodeId> overwritten_;         // files of several chunks that were written in place
    std::multimap<ChunkId, std::pair<NodeId, std::string>> candidates_;
    ChunkScan scan_;
    std::set<ChunkId> missing_;
    std::set<ChunkId> uncommitted_;  // relinked if data is found, but not missing without it
    std::map<ChunkId, std::vector<FoundCopy>> found_;
    std::map<FilePosition, Link> successors_;
    std::deque<Link> links_;
    std::set<std::pair<NodeId, ChunkId>> undeleted_;
};

}  // namespace lumeofs::metad
