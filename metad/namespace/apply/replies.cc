// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/apply/replies.h"

#include <algorithm>

#include "common/wire/write_name.h"

namespace lumeofs::metad {

uint64_t allocated_bytes(const InodeRow& row) {
    if (row.is_dir()) return kBlockSize;
    if (!row.is_regular()) return 0;
    if (row.is_inline) return std::min(row.size, kInlineMax);
    if (row.has(InodeFlags::kReservesTail)) return row.blocks * kBlockSize;
    return std::min(row.blocks, (row.size + kBlockSize - 1) / kBlockSize) * kBlockSize;
}

wire::AttrT to_attr(const InodeRow& row) {
    wire::AttrT attr;
    attr.ino = row.ino.value;
    attr.mode = row.mode;
    attr.nlink = row.nlink;
    attr.uid = row.uid;
    attr.gid = row.gid;
    attr.rdev = row.rdev;
    attr.size = row.size;
    attr.allocated = allocated_bytes(row);
    attr.atime = row.atime.bits();
    attr.mtime = row.mtime.bits();
    attr.ctime_ns = row.ctime_ns;
    attr.btime_ns = row.btime_ns;
    attr.version = row.version;
    attr.data_version = row.data_version;
    attr.appends = row.appends;
    attr.truncate_generation = row.truncate_generation;
    attr.is_inline = row.is_inline;
    attr.parent = row.is_dir() ? row.parent.value : 0;
    attr.flags = row.flags & ~InodeFlags::kHeld;
    attr.reserved_end = row.reserved_end;
    return attr;
}

wire::MetaReplyT reply_error(Errc code) {
    wire::MetaReplyT reply;
    reply.errc = static_cast<uint16_t>(code);
    return reply;
}

wire::MetaReplyT reply_error(const Status& status) {
    wire::MetaReplyT reply = reply_error(status.code());
    reply.text = status.text();
    return reply;
}

wire::MetaReplyT reply_error(Errc code, const InodeRow& row) {
    wire::MetaReplyT reply = reply_attr(row);
    reply.errc = static_cast<uint16_t>(code);
    return reply;
}

wire::MetaReplyT reply_lost_data() {
    return reply_error(Status(Errc::io, "the file has lost data; write it anew, or `touch` it"));
}

wire::MetaReplyT reply_attr(const InodeRow& row) {
    wire::MetaReplyT reply;
    reply.attr = std::make_unique<wire::AttrT>(to_attr(row));
    return reply;
}

wire::MetaReplyT reply_changes(uint64_t changes) {
    wire::MetaReplyT reply;
    reply.changes = changes;
    return reply;
}

wire::ChunkGrantT grant_of(const ChunkRow& row) {
    wire::ChunkGrantT grant;
    grant.chunk = row.id.value;
    grant.index = row.index;
    grant.epoch = row.epoch.value;
    grant.state = static_cast<wire::ChunkState>(row.state);
    if (row.stripe) grant.stripe = to_wire_ptr(*row.stripe);
    for (NodeId member : row.holders()) grant.members.push_back(member.value);
    grant.joiner = row.joiner.value;
    for (const ShrinkMark& mark : row.marks) {
        grant.marks.emplace_back(mark.epoch.value, mark.truncate_to);
    }
    grant.ino = row.owner.value;
    grant.valid_to = kChunkSize;
    grant.origin = row.origin.value;
    grant.origin_to = row.origin_to;
    grant.family = row.family.value;
    grant.storage_class = row.storage_class.value;
    if (row.family) grant.branch = (row.owner ? row.owner : row.last_owner).value;
    if (row.reached.sequence != 0) grant.reached = to_wire_ptr(row.reached);
    return grant;
}

wire::NodeAddressT address_of(const NodeRow& row) {
    wire::NodeAddressT address;
    address.node = row.id.value;
    address.address = row.address;
    address.role = row.role;
    address.state = row.state;
    address.incarnation = row.incarnation.value;
    return address;
}

}  // namespace lumeofs::metad
