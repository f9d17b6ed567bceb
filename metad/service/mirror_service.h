// SPDX-License-Identifier: Apache-2.0
// MirrorService: the leader's part of a mirror (mirror/README.md).
//
// It lets the steps and questions of lumeofs-mirror in, and says what each step must recall.
// It applies a cut that is staged, by itself: neither that program nor the line is needed for it.
//
//   M1  Nobody is shown anything of a cut before all of it is applied.
//
// So questions and opens wait meanwhile (MirrorHoldBack), and nobody gets a lease. The
// first pass recalls the leases of all that changes; who still has one sees the cut before.
// single-thread: the metad loop.
#pragma once

#include "common/wire/mirror.h"
#include "metad/service/namespace_service.h"

namespace lumeofs::metad {

class Housekeeper;

class MirrorService {
public:
    // Then another program may take over, and `status` says that none runs.
    static constexpr Nanos kReportCounts = 5 * kSecond;
    static constexpr Nanos kWishCounts = 20 * kSecond;

    MirrorService(Leader& leader,
                  SessionService& sessions,
                  NamespaceService& names,
                  Housekeeper& housekeeper)
        : leader_(leader), sessions_(sessions), names_(names), housekeeper_(housekeeper) {}

    Status prepare(SessionId asker, wire::MirrorStepT* step);
    Result<Bytes> answer(SessionId asker, const wire::AskMirrorT& question);
    // False: answer() would wait for the disk, and `again` follows when more is in memory.
    bool preload(SessionId asker, const wire::AskMirrorT& ask, const Task& again);
    void go_on();  // applying, if there is a cut for it

    // --- for administrators
    void order(wire::MirrorVerb verb, const NamespaceService::OwnDone& done);
    void wish(wire::MirrorWish wish);
    // `too_many`: lost chunks that only snapshots hold may hide those of files.
    enum class Losses { none, in_files, too_many };
    Losses losses() const;
    const wire::MirrorReportT& report() const { return report_; }  // the last one
    Nanos silent_for() const { return leader_.loop.now() - std::max(heard_, leader_.since); }
    bool hears_program() const { return heard_ != 0 && silent_for() < kReportCounts; }

private:
    static constexpr size_t kPiecesMax = 1'024, kLooksMax = 8 * kPiecesMax;  // in a LostPage

    // As many lost pieces of files as one cut copies again.
    struct LostPage {
        std::vector<wire::MirrorPieceT> pieces;
        ChunkId last;  // that was examined; 0: there are no more
    };
    LostPage lost_page(ChunkId after) const;
    std::vector<wire::MirrorPieceT> pieces_to_repair(uint64_t stage);

    Status check_right(SessionId asker);
    wire::MirrorViewT view();
    Status check_no_snapshot_goes(const wire::MirrorPageT& page);
    void evict_dead_daemons();
    void release_if_full();

    Leader& leader_;
    SessionService& sessions_;
    NamespaceService& names_;
    Housekeeper& housekeeper_;
    bool applying_ = false;  // a step is on its way
    bool has_evicted_ = false;
    uint64_t repair_stage_ = 0;
    ChunkId repair_after_, repair_last_;  // the page of that stage
    Nanos space_checked_at_ = 0, worked_at_ = leader_.since;
    wire::MirrorReportT report_;
    Nanos heard_ = 0;
    wire::MirrorWish wish_ = {};
    Nanos wish_until_ = 0;
    Nanos wish_in_role_ = 0;  // by its MirrorState.since_ns: a wish ends with the role
};

}  // namespace lumeofs::metad
