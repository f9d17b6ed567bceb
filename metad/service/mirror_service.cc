// SPDX-License-Identifier: Apache-2.0
#include "metad/service/mirror_service.h"

#include "common/base/log.h"
#include "common/wire/codec.h"
#include "metad/chunks/repair/housekeeper.h"
#include "metad/chunks/state/cluster_space.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {

// It sees and may replace everything, past all rights of users.
Status MirrorService::check_right(SessionId asker) {
    const LiveSession* session = leader_.clients.sessions.active(asker);
    if (!session) return Status(Errc::no_session, "the session was ended");
    const wire::CredentialT* key = leader_.cluster->state.credential(session->credential);
    if (session->credential != 0 && !(key && (key->mirror || Role{key->role} == Role::admin)))
        return Status(Errc::perm, "this is not a mirror key: use `lumeofs token create --mirror`");
    if (!session->exported) return {};
    return Status(Errc::perm,
                  "a mirror needs read-write root access to the whole volume: see \"exports\"");
}

// As rmdir, a mirror removes no directory that has snapshots.
Status MirrorService::check_no_snapshot_goes(const wire::MirrorPageT& page) {
    for (const auto& inode : page.inodes) {
        if (!inode->attr || inode->attr->nlink != 0) continue;
        const InodeId ino{inode->attr->ino};
        const std::vector<SnapshotRow> kept = leader_.state.snapshots(0, 1, ino);
        if (kept.empty()) continue;
        return Status(Errc::notempty,
                      fmt::format("the directory '{}' was removed at the primary site, but has the "
                                  "snapshot '{}' at the secondary: copy what you need, then delete "
                                  "its snapshots there (`lumeofs snapshot list`)",
                                  leader_.state.place_of(ino).value_or(Place()).name,
                                  kept[0].name));
    }
    return {};
}

Status MirrorService::prepare(SessionId asker, wire::MirrorStepT* step) {
    using Verb = wire::MirrorVerb;
    if (asker) LFS_TRY(check_right(asker));
    const Result<wire::MirrorOrderT> order = wire::decode<wire::MirrorOrder>(step->body);
    if (!order) return Status(Errc::protocol, order.status().text());
    const Verb verb = order->verb;
    step->at_rest =
        verb == Verb::follow || verb == Verb::cut || verb == Verb::fence || verb == Verb::depose;
    if (verb == Verb::follow && leader_.state.totals().inodes == 1 &&
        leader_.state.mirror().role == wire::MirrorRole::none) {
        for (const SessionRow& row : leader_.state.sessions()) {
            if (leader_.state.has_inode_numbers(row.id))  // they prevent it (M5)
                LFS_TRY(sessions_.dormant().end_if_dormant(row, "the volume becomes a mirror"));
        }
        // A deleted snapshot counts as content until it is cleaned up. The client asks again.
        if (leader_.state.is_dropping_chunks())
            return Status(Errc::unavailable, "deleted snapshots are being cleaned up");
    }
    if (order->page) LFS_TRY(check_no_snapshot_goes(*order->page));
    std::set<uint64_t> inodes = {order->scratch, order->file};
    if (const wire::MirrorStateT mirror = leader_.state.mirror();
        verb == Verb::apply && mirror.pass == wire::MirrorPass::detach) {
        // Names and xattrs come behind the row of their inode; pieces that were lost come alone.
        const wire::MirrorPageT page = leader_.state.staged_page(mirror.page);
        for (const auto& inode : page.inodes) inodes.insert(inode->attr->ino);
        for (const auto& piece : page.pieces) inodes.insert(piece->ino);
    }
    inodes.erase(0);
    step->inodes.assign(inodes.begin(), inodes.end());
    return {};
}

MirrorService::Losses MirrorService::losses() const {
    const LostPage page = lost_page({});
    if (!page.pieces.empty()) return Losses::in_files;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (leader_.chunkds.nodes.usable(id) && !node.names_all_lost) return Losses::too_many;
    }
    return page.last ? Losses::too_many : Losses::none;
}

MirrorService::LostPage MirrorService::lost_page(ChunkId after) const {
    std::set<ChunkId> lost = leader_.chunkds.nodes.lost_chunks(after, kLooksMax + 1);
    const std::set<ChunkId>& stripes = housekeeper_.shards().lost();
    const auto first = stripes.upper_bound(after);
    lost.insert(first, std::ranges::next(first, kLooksMax + 1, stripes.end()));
    LostPage page;
    size_t looks = 0;
    for (const ChunkId chunk : lost) {
        if (page.pieces.size() == kPiecesMax || looks++ == kLooksMax) return page;
        const auto stripe = stripes.contains(chunk) ? leader_.state.stripe(chunk) : std::nullopt;
        if (const auto piece = leader_.state.piece_with(stripe ? stripe->chunk : chunk))
            page.pieces.push_back(*piece);
        page.last = chunk;
    }
    page.last = {};
    return page;
}

// Each cut takes the next page, so chunks that cannot be repaired hold up no others.
std::vector<wire::MirrorPieceT> MirrorService::pieces_to_repair(uint64_t stage) {
    if (std::exchange(repair_stage_, stage) != stage) repair_after_ = repair_last_;
    LostPage page = lost_page(repair_after_);
    repair_last_ = page.last;
    return std::move(page.pieces);
}

wire::MirrorViewT MirrorService::view() {
    wire::MirrorViewT view;
    view.state = std::make_unique<wire::MirrorStateT>(leader_.state.mirror());
    if (const auto fence = record::WriteFence::load(leader_.records()))
        view.fence_ns = fence->since;
    view.now_ns = leader_.cluster_time();
    if (leader_.loop.now() < wish_until_ && view.state->since_ns == wish_in_role_)
        view.wish = wish_;
    view.program = report_.program;
    view.format = static_cast<uint32_t>(leader_.format().number);
    return view;
}

Result<Bytes> MirrorService::answer(SessionId asker, const wire::AskMirrorT& ask) {
    LFS_TRY(check_right(asker));
    const Result<wire::MirrorQuestionT> question = wire::decode<wire::MirrorQuestion>(ask.body);
    if (!question) return Status(Errc::protocol, question.status().text());
    if (question->to != 0) {
        LFS_ASSIGN(
            wire::MirrorPageT page,
            leader_.state.difference(question->from,
                                     question->to,
                                     question->walk ? *question->walk : wire::MirrorWalkT()));
        if (question->bytes_only)
            page.inodes.clear(), page.xattrs.clear(), page.pieces.clear(), page.names.clear();
        return wire::encode<wire::MirrorPage>(page);
    }
    wire::MirrorViewT answer = view();
    if (!question->report) {
        if (const uint32_t pages = answer.state->pages; pages > 0)
            answer.resume = leader_.state.staged_page(pages - 1).rest;
        if (answer.state->stage != 0 && answer.state->pages == 0) {
            for (const wire::MirrorPieceT& piece : pieces_to_repair(answer.state->stage))
                answer.lost.push_back(std::make_unique<wire::MirrorPieceT>(piece));
        }
    } else if (question->report->program == report_.program || !hears_program()) {
        report_ = *question->report;
        heard_ = leader_.loop.now();
        answer.program = report_.program;
    }
    return wire::encode<wire::MirrorView>(answer);
}

// A new leader takes no snapshot while a session that may hold write leases has not attached.
// That of a killed daemon has nothing to lose, and a living daemon opens another.
void MirrorService::evict_dead_daemons() {
    if (std::exchange(has_evicted_, true)) return;
    for (const SessionRow& row : leader_.state.sessions()) {
        const LiveSession* session = leader_.clients.sessions.active(row.id);
        if (session && !session->known && row.mount == wire::kMirrorSessionName)
            sessions_.evict(row.id, [] {});
    }
}

// A stalled mirror must not fill the primary site.
void MirrorService::release_if_full() {
    constexpr Nanos kCheckEvery = 5 * kSecond, kStalledAfter = 10 * kMinute;
    constexpr uint64_t kFullShare = 33;
    if (leader_.loop.now() - space_checked_at_ < kCheckEvery) return;
    space_checked_at_ = leader_.loop.now();
    if (hears_program() && report_.trouble.empty()) worked_at_ = space_checked_at_;
    if (space_checked_at_ - worked_at_ < kStalledAfter ||
        record::WriteFence::exists(leader_.records()))
        return;
    const ClusterSpace space =
        cluster_space(leader_.chunkds, leader_.state.policy_of(kRootInode), true);
    if (space.free >= (space.used + space.free) / kFullShare) return;
    const wire::MirrorStateT mirror = leader_.state.mirror();
    if (mirror.role != wire::MirrorRole::serving || report_.is_split) return;
    uint64_t held = 0;
    for (const uint64_t id : {mirror.common.snapshot(), mirror.pending.snapshot()}) {
        if (id == 0) continue;
        for (const SnapshotRow& snapshot : leader_.state.snapshots(id - 1, 1))
            held += snapshot.holds;
    }
    if (held <= space.free) return;  // it would not help
    LFS_LOG(warn,
            "the cluster is nearly full: the snapshots of the stalled mirror are deleted, and its "
            "next round compares all files");
    order(wire::MirrorVerb::release, [this](const wire::MetaReplyT& reply) {
        if (reply.errc == 0) worked_at_ = leader_.loop.now();
    });
}

void MirrorService::go_on() {
    evict_dead_daemons();
    release_if_full();
    if (applying_) return;
    if (!record::MirrorApplying::exists(leader_.records()))
        return sessions_.hold_back().let_through();
    applying_ = true;
    order(wire::MirrorVerb::apply, [this](const wire::MetaReplyT& reply) {
        applying_ = false;
        if (reply.errc == 0) leader_.loop.post(leader_.guarded([this] { go_on(); }));
    });
}

void MirrorService::order(wire::MirrorVerb verb, const NamespaceService::OwnDone& done) {
    wire::MirrorOrderT order;
    order.verb = verb;
    wire::MirrorStepT step;
    step.body = wire::encode<wire::MirrorOrder>(order);
    wire::MutationOpUnion op;
    op.Set(std::move(step));
    names_.carry_out(std::move(op), done);
}

void MirrorService::wish(wire::MirrorWish wish) {
    wish_ = wish;
    wish_until_ = leader_.loop.now() + kWishCounts;
    wish_in_role_ = leader_.state.mirror().since_ns;
}

bool MirrorService::preload(SessionId asker, const wire::AskMirrorT& ask, const Task& again) {
    const Result<wire::MirrorQuestionT> question = wire::decode<wire::MirrorQuestion>(ask.body);
    if (!question || question->to == 0 || !check_right(asker).is_ok()) return true;
    const auto read = [&] {
        const wire::MirrorWalkT walk = question->walk ? *question->walk : wire::MirrorWalkT();
        ignore(leader_.state.difference(question->from, question->to, walk).status(),
               "answer() reports it");
    };
    return leader_.state.try_read(read, leader_.guarded(again));
}

}  // namespace lumeofs::metad
