// SPDX-License-Identifier: Apache-2.0
// Nodes, the settings that all of them share, and what administrators decide about them.
#include <sys/stat.h>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/placement/node_hosts.h"
#include "metad/namespace/records/export_table.h"
#include "metad/namespace/retention/snapshot_locks.h"
#include "metad/namespace/tables/overwriter_table.h"

namespace lumeofs::metad {

static void add_tables_of_format(Tables& t) {
    if (t.format().has(Feature::stored_sums) && !t.tree.has_counted_holes()) t.tree.count_holes();
    if (t.format().has(Feature::uncommitted_writes)) OverwriterTable::create_in(t.db);
    if (t.late.exist() || !t.format().has(Feature::chunk_users)) return;
    t.late.create();
    t.chunks.build_holdings({});
    t.chunk_users.index_after({});
}

Reply bootstrap(OpContext& ctx, const wire::ApplyBootstrapT& op) {
    State& state = ctx.t.state;
    if (state.bootstrapped && (op.cluster_id_high != state.cluster.cluster_id_high ||
                               op.cluster_id_low != state.cluster.cluster_id_low)) {
        return reply_error(Errc::exist);
    }
    if (op.generation >= (1u << kGenerationBits) || op.generation < state.cluster.generation ||
        op.group > kLastGroup || op.default_replicas == 0 || op.default_replicas > kMaxReplicas ||
        op.min_write_replicas == 0 || op.min_write_replicas > op.default_replicas) {
        return reply_error(Errc::inval);
    }
    if (op.generation != state.cluster.generation && is_logging_changes(ctx.t)) {
        record_gap(ctx.t);
        ctx.t.change_log.edit_head().restored = ctx.t.change_log.head().last;
    }
    state.cluster = {op.cluster_id_high,
                     op.cluster_id_low,
                     op.generation,
                     op.default_replicas,
                     op.min_write_replicas};
    state.incarnation = std::max(state.incarnation, make_epoch(op.generation, 0).value);
    if (!state.bootstrapped) {
        InodeRow root;
        root.ino = kRootInode;
        root.mode = S_IFDIR | 0755;
        root.nlink = 2;
        root.atime = root.mtime = FileTime::of(ctx.now_ns);
        root.ctime_ns = root.btime_ns = ctx.now_ns;
        root.version = 1;
        root.parent = kRootInode;
        ctx.t.inodes.insert(root);
        state.inode_counter = kRootInode.value;
        state.totals.inodes = 1;
        state.bootstrapped = true;
        state.group = op.group;
        if (op.group != 0)
            ctx.t.directives.save({wire::DirectiveKind::group, {}, "", ctx.now_ns, 0, op.group});
        if (op.format != 0) {
            ctx.t.directives.save({wire::DirectiveKind::format, {}, "", ctx.now_ns, 0, op.format});
            add_tables_of_format(ctx.t);
            state.nodes_version = ctx.index;
        }
    }
    return Reply();
}

namespace {

constexpr size_t kTextMax = 512;  // an address is a name of 253 bytes and a port

void take(std::string* to, const std::string& from) {
    if (!from.empty()) *to = from;
}

bool same(const NodeRow& a, const NodeRow& b) {
    return a.role == b.role && a.uuid_high == b.uuid_high && a.uuid_low == b.uuid_low &&
           a.address == b.address && a.http_address == b.http_address && a.zone == b.zone &&
           a.state == b.state && a.incarnation == b.incarnation && a.release == b.release;
}

}  // namespace

Reply change_node(OpContext& ctx, const wire::ApplyNodeT& op) {
    State& state = ctx.t.state;
    if (op.node == 0) return reply_error(Errc::inval);
    for (const std::string* text : {&op.address, &op.http_address, &op.zone, &op.release}) {
        if (text->size() > kTextMax) return reply_error(Errc::toobig);
    }
    if (op.boot_id.size() > kBootIdBytesMax) return reply_error(Errc::toobig);
    if (ctx.t.directives.has(wire::DirectiveKind::removed, NodeId{op.node})) {
        return reply_error(Errc::perm);
    }
    const std::optional<NodeRow> old = ctx.t.nodes.load(NodeId{op.node});
    NodeRow row = old.value_or(NodeRow());
    const bool has_uuid = op.uuid_high != 0 || op.uuid_low != 0;
    const bool knows_uuid = row.uuid_high != 0 || row.uuid_low != 0;
    const bool removed = row.state == static_cast<uint8_t>(wire::NodeState::removed);
    if (has_uuid && knows_uuid && !removed &&
        (op.uuid_high != row.uuid_high || op.uuid_low != row.uuid_low)) {
        return reply_error(Errc::conflict);  // other disks under the number of a known node
    }
    row.id = NodeId{op.node};
    if (has_uuid) row.uuid_high = op.uuid_high, row.uuid_low = op.uuid_low;
    if (op.role != 0) row.role = op.role;
    if (op.state != 0) row.state = op.state;
    take(&row.address, op.address);
    take(&row.http_address, op.http_address);
    take(&row.zone, op.zone);
    take(&row.release, op.release);
    take(&row.disk_logs, op.disk_logs);
    if (op.new_incarnation && (op.attempt == 0 || op.attempt != row.attempt)) {
        row.incarnation = Incarnation{++state.incarnation};
        row.attempt = op.attempt;
        // It is back, or another one under its number.
        const bool away = row.state == static_cast<uint8_t>(wire::NodeState::maintenance);
        if (removed || away) row.state = 0;
    }
    if (!old || !same(*old, row)) {
        ctx.t.nodes.save(row);
        state.nodes_version = ctx.index;
    } else if (old->disk_logs != row.disk_logs) {
        ctx.t.nodes.save(row);
    }
    if ((op.new_incarnation || !op.boot_id.empty()) && ctx.t.format().has(Feature::host_identity) &&
        save_boot(ctx.t, row.id, op.boot_id))
        state.nodes_version = ctx.index;
    Reply reply;
    reply.incarnation = row.incarnation.value;
    reply.nodes_version = state.nodes_version;
    return reply;
}

// A node that is removed is taken out of its chunks as one whose disk is lost, and nothing changes
// its row any more: it cannot register.
Reply direct(OpContext& ctx, const wire::ApplyDirectiveT& op) {
    using Kind = wire::DirectiveKind;
    const size_t word_max =
        op.kind == Kind::exports ? record::ExportTable::kBytesMax : DirectiveRow::kWordBytesMax;
    if (op.word.size() > word_max) return reply_error(Errc::toobig);
    if (op.kind == Kind::snapshot_lock) return extend_lock(ctx, op);
    if (Errc e = op.kind == Kind::change_log ? switch_change_log(ctx.t, op) : Errc::ok;
        e != Errc::ok)
        return reply_error(e);
    if (op.kind == Kind::exports) {
        if (op.withdraw) return reply_error(Errc::inval);
        if (op.amount != ctx.t.directives.amount(op.kind) + 1) return reply_error(Errc::conflict);
        for (const DirectiveRow& old : ctx.t.directives.all()) {
            if (old.kind == op.kind) ctx.t.directives.remove(old.kind, old.node, old.word);
        }
    }
    const NodeId node{op.node};
    if (op.kind == Kind::format &&
        (op.withdraw || node || !op.word.empty() || op.amount < ctx.t.format().number)) {
        return reply_error(Errc::inval);  // there is one, and it never falls
    }
    if (op.kind == Kind::group || op.kind == Kind::host) return reply_error(Errc::inval);
    if (op.kind == Kind::removed && !op.withdraw) {
        std::optional<NodeRow> row = ctx.t.nodes.load(node);
        if (!row) return reply_error(Errc::noent);
        row->state = static_cast<uint8_t>(wire::NodeState::removed);
        ctx.t.nodes.save(*row);
        ctx.t.directives.remove(Kind::maintenance, node);
        ctx.t.directives.remove(Kind::decommission, node);
    }
    if (op.withdraw) {
        ctx.t.directives.remove(op.kind, node, op.word);
    } else {
        Nanos since = ctx.now_ns;
        // This time identifies the snapshots of format 1, so later formats must not move it.
        if (op.kind == Kind::format && op.amount > first_format_with(Feature::chunk_families))
            since = ctx.t.directives.families_since().value_or(since);
        ctx.t.directives.save({op.kind, node, op.word, since, op.until_ns, op.amount});
        if (op.kind == Kind::format) add_tables_of_format(ctx.t);
    }
    ctx.t.state.nodes_version = ctx.index;
    return Reply();
}

}  // namespace lumeofs::metad
