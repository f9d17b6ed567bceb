// SPDX-License-Identifier: Apache-2.0
// Review: what the chunkds hold beyond restored, or adopted, metadata [18].
//
// Each chunkd lists its copies of earlier generations, a page at a time. Two kinds are noted:
//   newer    its chunk has a row, but a write or a cut of an earlier generation that the row lacks.
//            Or it was coded since, which hides both. Its files may show bytes of another time.
//            A walk through all pieces finds their names.
//   unknown  no row has its id. It takes space until a person frees it.
//
// A chunk that is written or coded again no longer shows that it was newer. Clients and the planner
// therefore wait (chunk_locator.h) until the files are saved in records: their NewerFileCount, and
// the FilePages that name them. The pages are erased once the restore is RestoreReviewed.
// single-thread: the metad loop.
#pragma once

#include "metad/jobs/base/job.h"
#include "metad/jobs/restore/chunk_locator.h"

namespace lumeofs::metad {

class Review final : public Job {
public:
    struct Unknown {
        uint64_t copies = 0, bytes = 0;
    };

    explicit Review(const JobContext& context)
        : asker_(context.asker),
          parts_(context.parts),
          leader_(parts_.leader),
          next_(leader_.loop) {}

    void tick() override;
    // A generation was begun, and nobody has accepted what is newer.
    bool is_open() const;
    // All chunkds that are online have told all, and the files are found.
    bool is_done() const;
    std::vector<std::string> not_asked() const;  // the chunkds that have not

    // In the order in which they were found. Some may have been deleted since.
    const std::vector<FileVersion>& files() const { return files_; }
    uint64_t most_files() const;  // that any leader has found
    void accept(std::function<void(Status)> done);

    void look_for_unknown();  // also when it is not open
    Unknown unknown() const;
    bool may_relink_unknown() const { return locator_.awaits_nodes(); }
    // They go into the trash of their chunkds. After a failure the rest is still listed.
    void free_unknown(const std::function<void(Status)>& done);

private:
    struct Copy {
        ChunkId id;
        Epoch epoch;
        uint64_t bytes = 0;
    };
    struct Listing {  // of one start of a chunkd
        Incarnation start;
        ChunkId after = {};
        bool is_asked = false, is_whole = false, has_warned = false;
        std::vector<Copy> unknown = {};
        uint64_t unknown_bytes = 0;
    };
    struct Note {
        RecordChange change;
        std::vector<FileVersion> saves = {};  // the files of a page
    };
    uint64_t generation() const { return leader_.state.cluster().generation; }
    bool needs_listings() const;
    bool has_told(NodeId node) const;
    bool has_found_files() const;
    void load_files();
    void ask(const NodeRow& node);
    void judge(const OldCopy& copy, Listing* listing);
    void find_files();
    std::optional<Note> next_note() const;
    void conclude();
    void relinked(const std::set<ChunkId>& newer);

    Asker& asker_;
    const LeaderParts parts_;
    Leader& leader_;
    Timer next_;
    uint64_t reviewed_ = 0;  // the last generation before this one whose review has ended
    bool wants_unknown_ = false, proposes_ = false, is_loaded_ = false;
    std::map<NodeId, Listing> listings_;
    std::set<ChunkId> newer_;
    size_t walked_for_ = 0;  // so many newer chunks there were when the walk began
    PieceWalk walk_{PieceWalk::ended};
    std::vector<FileVersion> files_;
    std::set<FileVersion> found_, unsaved_;
    ChunkLocator locator_{asker_, parts_, [this](const auto& newer) { relinked(newer); }};
};

}  // namespace lumeofs::metad
