// SPDX-License-Identifier: Apache-2.0
// The steps of a mirror at one site. mirror/README.md has the invariants, and the order of steps.
//
// Each step names what its asker has seen, and is refused if that is not so any more. So a step may
// come twice, late, or from two programs at once.
//
//   none ── lead ──► serving ── yield ──► following ◄── follow ── none
//                     │  ▲ ◄─ promote, force ─┘ ▲
//              depose ▼  │ force                │ rejoin
//                    deposed ───────────────────┘
#include <fmt/format.h>

#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/mirror/mirror_replace.h"
#include "metad/namespace/mirror/mirror_rows.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/retention/snapshot_locks.h"

namespace lumeofs::metad {
namespace {

using wire::MirrorRole;
using wire::MirrorVerb;

class MirrorSteps {
public:
    MirrorSteps(OpContext& ctx, const wire::MirrorOrderT& order) : ctx_(ctx), order_(order) {}

    Status take();
    wire::MirrorStateT mirror;
    uint64_t next_piece = 0;  // of `replace`; 0: it is complete

private:
    static Status changed() { return Status(Errc::conflict, "the mirror has changed meanwhile"); }
    bool is(MirrorRole role) const { return mirror.role == role; }
    bool knows_common() const { return order_.common_ns == mirror.common.taken_ns(); }
    bool may_stage() const {
        return is(MirrorRole::following) && mirror.stage != 0 &&
               mirror.holder == ctx_.session.value;
    }

    void become(MirrorRole role);
    std::string free_name(std::string name);
    wire::MirrorCut keep(const wire::MirrorCut& cut);
    void take_pending();
    void drop(wire::MirrorCut& cut);
    void drop_stage();
    void settle();

    Status lead();
    Status follow();
    Status cut();
    Status promote(bool by_force);
    Status depose();
    Status begin();
    Result<InodeRow> load_scratch();
    Status base();
    Status stage();
    void apply();
    Status resync();
    Status release();
    Status replace();

    OpContext& ctx_;
    Tables& t_ = ctx_.t;
    const wire::MirrorOrderT& order_;
};

void MirrorSteps::become(MirrorRole role) {
    drop_stage();
    mirror.role = role;
    mirror.since_ns = ctx_.now_ns;
    mirror.holder = 0;
    mirror.yielded = mirror.resyncs = mirror.merged = false;
    if (role != MirrorRole::none) switch_write_fence(ctx_, role != MirrorRole::serving);
}

std::string MirrorSteps::free_name(std::string name) {
    while (t_.snapshots.named(kRootInode, name)) name += '+';
    return name;
}

// The tree as it is now is this cut.
wire::MirrorCut MirrorSteps::keep(const wire::MirrorCut& cut) {
    InodeRow root = t_.inodes.load(kRootInode).value_or(InodeRow());
    add_snapshot(ctx_, root, free_name(fmt::format("mirror-{}", cut.number())));
    return {cut.number(), cut.taken_ns(), cut.fence_ns(), ctx_.index};
}

void MirrorSteps::take_pending() {
    mirror.pending = keep({mirror.common.number() + 1, ctx_.now_ns, write_fence_since(t_), 0});
}

void MirrorSteps::drop(wire::MirrorCut& cut) {
    const std::optional<SnapshotRow> snapshot =
        t_.snapshots.load(std::exchange(cut, {}).snapshot());
    InodeRow root = t_.inodes.load(kRootInode).value_or(InodeRow());
    if (snapshot) drop_snapshot(ctx_, root, *snapshot);
}

void MirrorSteps::drop_stage() {
    const InodeId stage{std::exchange(mirror.stage, 0)};
    mirror.staged = {};
    mirror.pages = 0;
    if (!stage) return;
    uint64_t& counter = t_.state.cleanup_counter;
    t_.cleanup.insert({++counter, CleanupKind::map_range, stage, 0, kLastChunkIndex, ctx_.index});
    t_.cleanup.insert({++counter, CleanupKind::xattrs, stage, 0, 0, ctx_.index});
}

// M2: a cut goes only when the other site is known to have the next one.
void MirrorSteps::settle() {
    if (mirror.pending.snapshot() == 0 || mirror.pending.taken_ns() != order_.common_ns) return;
    drop(mirror.common);
    mirror.common = std::exchange(mirror.pending, {});
}

Status MirrorSteps::lead() {
    if (!is(MirrorRole::none))
        return Status(Errc::exist, "it has a mirror already: see `lumeofs mirror status` there");
    mirror.role = MirrorRole::serving;  // a fence stays
    mirror.since_ns = ctx_.now_ns;
    mirror.pair = order_.pair;
    mirror.history = 1;
    mirror.lane = std::max(mirror.lane, order_.lane);
    mirror.every_ns = order_.every_ns;
    return {};
}

// No number of before may come back: the other site has given them too (M5).
Status MirrorSteps::follow() {
    if (!is(MirrorRole::none))
        return Status(Errc::exist, "it has a mirror already: see `lumeofs mirror status`");
    if (t_.state.totals.inodes != 1 || !t_.snapshots.all().empty() ||
        !t_.snapshots.removed().empty() || !t_.xattrs.names(kRootInode, 1).empty())
        return Status(
            Errc::notempty,
            "it must be empty: no files, no trash, no snapshots, and no xattrs of its root");
    for (const SessionRow& session : t_.sessions.all()) {
        if (t_.inode_ranges.load(session.id).empty()) continue;
        return Status(
            Errc::notempty,
            fmt::format(
                "{}:{} has made files in it: unmount that first", session.host, session.mount));
    }
    const uint64_t lane =
        std::max({mirror.lane, order_.lane, t_.state.inode_counter >> kLaneShift}) + 1;
    if (lane >= kLanes || order_.lane >= kLanes)
        return Status(Errc::overflow, "a volume can get 255 mirrors in its life");
    t_.state.inode_counter = lane << kLaneShift;
    mirror.lane = lane;
    mirror.pair = order_.pair;
    mirror.history = 0;
    mirror.every_ns = order_.every_ns;
    become(MirrorRole::following);
    return {};
}

// M2: a pending cut stays, as it may have arrived. The order names one that never will.
Status MirrorSteps::cut() {
    if (!is(MirrorRole::serving)) return changed();
    if (order_.cut.taken_ns() == mirror.pending.taken_ns()) drop(mirror.pending);
    if (mirror.pending.snapshot() == 0) take_pending();
    return {};
}

// The common cut stays a snapshot: writes get new chunks, and the other site can come back (M4).
// A planned change begins a history too: the other site may be put back to before it. Force
// outranks a planned change that this site has not heard of.
Status MirrorSteps::promote(bool by_force) {
    if (by_force) {
        if (!is(MirrorRole::following) && !is(MirrorRole::deposed)) return changed();
        if (mirror.common.snapshot() == 0 && mirror.common.number() == 0)
            return Status(Errc::conflict, "no cut has arrived yet: this site has nothing to serve");
        mirror.history = std::max(mirror.history + 2, ctx_.now_ns);
    } else if (!is(MirrorRole::following) || !knows_common() || mirror.pending.snapshot() != 0) {
        return changed();
    } else {
        mirror.history = std::max(mirror.history, order_.history) + 1;
    }
    if (planted_bug("ns.mirror_promotion_drops_cut")) {
        wire::MirrorCut common = mirror.common;
        drop(common);
    }
    become(MirrorRole::serving);
    return {};
}

// The pending cut is then all that this site has: the other one takes no more of this history.
Status MirrorSteps::depose() {
    if (!is(MirrorRole::serving) || order_.history <= mirror.history) return changed();
    settle();
    drop(mirror.pending);
    become(MirrorRole::deposed);
    take_pending();
    return {};
}

// A site with changes of its own can only go back to the common cut, and no other one can.
Status MirrorSteps::begin() {
    const bool goes_back = order_.cut.taken_ns() == mirror.common.taken_ns();
    if (!is(MirrorRole::following) || !knows_common() ||
        goes_back != (mirror.pending.snapshot() != 0 && !mirror.resyncs) ||
        order_.cut.taken_ns() == mirror.given_up_ns)
        return changed();
    if (mirror.staged.taken_ns() != order_.cut.taken_ns()) drop_stage();
    if (mirror.stage == 0) mirror.stage = t_.state.next_inode().value;
    mirror.staged = order_.cut;
    mirror.holder = ctx_.session.value;
    mirror.history = std::max(mirror.history, order_.history);
    mirror.yielded = false;
    return {};
}

Result<InodeRow> MirrorSteps::load_scratch() {
    if (!may_stage()) return changed();
    if (!order_.page || !is_well_formed(*order_.page)) return Status(Errc::inval, "a bad page");
    const uint64_t last_given = t_.state.id_of(t_.state.inode_counter);
    for (const auto& one : order_.page->inodes) {
        const uint64_t ino = one->attr->ino;
        const bool is_our_lane =
            (ino >> kLaneShift) % kLanes == (last_given >> kLaneShift) % kLanes;
        if (ino == mirror.stage || (is_our_lane && ino > last_given))
            return Status(Errc::inval,
                          "the page has an inode number that this site has yet to give");
    }
    const std::optional<InodeRow> row = t_.inodes.load(InodeId{order_.scratch});
    if (order_.page->bytes == 0) return InodeRow();
    if (!row || row->nlink != 0 || !row->is_regular())
        return Status(Errc::stale, "no scratch file");
    return *row;
}

// The scratch file gets what stands in the places of the page's pieces now, as a clone would.
Status MirrorSteps::base() {
    LFS_ASSIGN(InodeRow scratch, load_scratch());
    if (!scratch.ino || scratch.size != 0 || scratch.chunks != 0) return Status(Errc::inval);
    uint32_t index = 0;
    for (const auto& piece : order_.page->pieces) {
        const std::optional<InodeRow> file = t_.inodes.load(InodeId{piece->ino});
        auto map = file && piece->had_some ? live_map(t_, *file, piece->index) : std::nullopt;
        const uint64_t length =
            map ? std::min({map->valid_to, piece->length, bytes_below(file->size, piece->index)})
                : 0;
        if (length > 0) {
            add_reference(ctx_, *map);
            const auto blocks = std::min(
                map->blocks, static_cast<uint32_t>((length + kBlockSize - 1) / kBlockSize));
            t_.map.save({scratch.ino, index, map->chunk, length, ctx_.index, blocks});
            ++scratch.chunks;
            scratch.blocks += blocks;
        }
        ++index;
    }
    scratch.is_inline = false;
    set_size(t_, scratch, index * kChunkSize);
    ++scratch.version;
    t_.inodes.update(scratch);
    return {};
}

// M1: a page comes with its data, and no row is applied before the last page is here.
Status MirrorSteps::stage() {
    LFS_ASSIGN(const InodeRow scratch, load_scratch());
    if (order_.number != mirror.pages) return changed();
    const wire::MirrorPageT& page = *order_.page;
    for (const auto& one : page.inodes) {
        if (one->attr->nlink == 0) LFS_TRY(check_none_locked(t_, InodeId{one->attr->ino}));
    }
    for (uint32_t i = 0; scratch.ino && i < page.pieces.size(); ++i) {
        std::optional<MapRow> map = live_map(t_, scratch, i);
        if (!map || page.pieces[i]->length == 0) continue;
        map->valid_to = std::min(map->valid_to, page.pieces[i]->length);
        add_reference(ctx_, *map);
        t_.map.save({InodeId{mirror.stage},
                     staged_index(mirror.pages, i),
                     map->chunk,
                     map->valid_to,
                     ctx_.index,
                     map->blocks});
    }
    t_.xattrs.save(
        InodeId{mirror.stage}, page_name(mirror.pages++), wire::encode<wire::MirrorPage>(page));
    if (!page.rest) mirror.pass = wire::MirrorPass::detach;
    return {};
}

// A clean-up of before could meet an inode that comes back, so those end first.
void MirrorSteps::apply() {
    t_.edits.is_on = false;  // rows are no operations, so the change log gets a gap at the end
    t_.change_log.known_places.clear();
    const bool begins = mirror.pass == wire::MirrorPass::detach && mirror.page + mirror.row == 0;
    if (begins && t_.cleanup.first()) return void(cleanup(ctx_, {}));
    if (mirror.pass != wire::MirrorPass::end) return apply_mirror_rows(ctx_, mirror);
    if (const uint64_t own = std::exchange(mirror.pending, {}).snapshot(); own != 0)
        t_.snapshots.rename(own,
                            free_name(fmt::format("before-rejoin-{}", mirror.common.number())));
    drop(mirror.common);
    mirror.common = keep(mirror.staged);
    record_gap(t_);
    mirror.resyncs = false;
    mirror.pass = wire::MirrorPass::none;
    drop_stage();
}

// The pending cut preserves this site's files. The write fence is set, so they are at rest.
Status MirrorSteps::resync() {
    if (!is(MirrorRole::following) && !is(MirrorRole::deposed)) return changed();
    if (mirror.yielded) return Status(Errc::conflict, "a site switch is in progress");
    become(MirrorRole::following);
    if (mirror.pending.snapshot() == 0) take_pending();
    mirror.resyncs = true;
    return {};
}

// Frees the space of both cuts. The common one then matches none of the other site, and has a
// higher number, so the next round compares everything. Its time still shows the lag.
Status MirrorSteps::release() {
    if (!is(MirrorRole::serving)) return changed();
    const wire::MirrorCut last = mirror.common;
    drop(mirror.common);
    drop(mirror.pending);
    mirror.common = {
        last.number() + 2, (last.number() == 0 ? mirror.since_ns : last.taken_ns()) + 1, 0, 0};
    return {};
}

Status MirrorSteps::replace() {
    if (!is(MirrorRole::serving) || mirror.common.snapshot() == 0) return changed();
    if (write_fence_since(t_) != 0) return Status(Errc::rofs);
    LFS_ASSIGN(next_piece, replace_contents(ctx_, order_, mirror.common.snapshot()));
    return {};
}

Status MirrorSteps::take() {
    const MirrorVerb verb = order_.verb;
    const bool applies = mirror.pass != wire::MirrorPass::none;
    const bool overtakes = verb == MirrorVerb::force && planted_bug("ns.mirror_promoted_half_way");
    if (applies != (verb == MirrorVerb::apply) && !overtakes) return changed();
    if (verb >= MirrorVerb::resync && !t_.format().has(Feature::mirror_resync)) return changed();
    const bool is_of_leader = (verb >= MirrorVerb::apply && verb <= MirrorVerb::forget) ||
                              verb == MirrorVerb::resync || verb == MirrorVerb::release;
    if (is_of_leader ? bool(ctx_.session) : verb > MirrorVerb::follow && order_.pair != mirror.pair)
        return changed();
    switch (verb) {
        case MirrorVerb::lead: return lead();
        case MirrorVerb::follow: return follow();
        case MirrorVerb::promote: return promote(false);
        case MirrorVerb::force: mirror.pass = {}; return promote(true);
        case MirrorVerb::depose: return depose();
        case MirrorVerb::begin: return begin();
        case MirrorVerb::base: return base();
        case MirrorVerb::stage: return stage();
        case MirrorVerb::apply: apply(); return {};
        case MirrorVerb::cut: return cut();
        case MirrorVerb::resync: return resync();
        case MirrorVerb::release: return release();
        case MirrorVerb::replace: return replace();
        case MirrorVerb::merged:
            if (!is(MirrorRole::deposed) || order_.cut.taken_ns() != mirror.pending.taken_ns())
                break;
            mirror.merged = true;
            return {};
        case MirrorVerb::give_up:
            if (!may_stage() || (mirror.pending.snapshot() != 0 && !mirror.resyncs)) break;
            mirror.given_up_ns = mirror.staged.taken_ns();
            drop_stage();
            return {};
        case MirrorVerb::settle:
            if (!is(MirrorRole::serving)) break;
            settle();
            return {};
        case MirrorVerb::fence:
            if (!is(MirrorRole::serving)) break;
            switch_write_fence(ctx_, true);
            return {};
        case MirrorVerb::yield:  // M3: before the other site is promoted
            if (!is(MirrorRole::serving) || !knows_common() ||
                !wire::is_final(mirror, write_fence_since(t_)))
                break;
            become(MirrorRole::following);
            mirror.yielded = true;
            return {};
        case MirrorVerb::rejoin:
            if (!is(MirrorRole::deposed)) break;
            become(MirrorRole::following);
            return {};
        case MirrorVerb::forget:
            drop(mirror.common);
            drop(mirror.pending);
            become(MirrorRole::none);
            return {};
    }
    return changed();
}

Reply mirror_step(OpContext& ctx, const wire::MirrorStepT& op) {
    const Result<wire::MirrorOrderT> order = wire::decode<wire::MirrorOrder>(op.body);
    if (!order) return reply_error(Errc::inval);
    MirrorSteps steps(ctx, *order);
    steps.mirror = load_mirror(ctx.t);
    if (const Status taken = steps.take(); !taken.is_ok()) return reply_error(taken);
    save_mirror(ctx.t, steps.mirror);
    Reply reply;
    reply.changes = steps.next_piece;
    reply.data = wire::encode<wire::MirrorState>(steps.mirror);
    return reply;
}

}  // namespace

const MutationRules kMirrorStep = {
    .apply = [](OpContext& ctx, const auto& op) { return mirror_step(ctx, *op.AsMirrorStep()); },
    .grows =
        [](FileReads&, const wire::MutationT& mutation) {
            const auto order = wire::decode<wire::MirrorOrder>(mutation.op.AsMirrorStep()->body);
            return order && order->verb == MirrorVerb::stage;
        },
    .too_long = [](const auto& op) { return op.AsMirrorStep()->body.size() > kMaxBytesPerAppend; },
    .of_administrators = true,
};

}  // namespace lumeofs::metad
