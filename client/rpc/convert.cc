// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/convert.h"

#include "common/base/inode_flags.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {

Attr to_attr(const wire::AttrT& wire) {
    Attr attr;
    attr.ino = InodeId{wire.ino};
    attr.mode = wire.mode;
    attr.nlink = wire.nlink;
    attr.uid = wire.uid;
    attr.gid = wire.gid;
    attr.rdev = wire.rdev;
    attr.size = wire.size;
    attr.allocated = wire.allocated;
    attr.atime = FileTime(wire.atime);
    attr.mtime = FileTime(wire.mtime);
    attr.ctime_ns = wire.ctime_ns;
    attr.btime_ns = wire.btime_ns;
    attr.version = wire.version;
    attr.reserved_end = wire.reserved_end;
    attr.data_version = wire.data_version;
    attr.appends = wire.appends;
    attr.flags = wire.flags;
    attr.xattrs = XattrSet::decode(wire.xattrs);
    return attr;
}

void put_attr(const Attr& attr, wire::AttrT* into) {
    into->ino = attr.ino.value;
    into->mode = attr.mode;
    into->nlink = attr.nlink;
    into->uid = attr.uid;
    into->gid = attr.gid;
    into->rdev = attr.rdev;
    into->size = attr.size;
    into->allocated = attr.allocated;
    into->atime = attr.atime.bits();
    into->mtime = attr.mtime.bits();
    into->ctime_ns = attr.ctime_ns;
    into->btime_ns = attr.btime_ns;
    into->version = attr.version;
    into->reserved_end = attr.reserved_end;
    into->data_version = attr.data_version;
    into->appends = attr.appends;
    into->flags = attr.flags;
    into->xattrs = attr.xattrs.encoded();
}

std::unique_ptr<wire::CallerT> to_wire(const Caller& caller) {
    auto out = std::make_unique<wire::CallerT>();
    out->uid = caller.uid;
    out->gid = caller.gid;
    out->groups = caller.groups;
    out->check = caller.check;
    out->umask = caller.umask;
    out->recovers = caller.recovers;
    return out;
}

Result<Attr> attr_of(const MetaAnswer& answer) {
    if (!answer.status.is_ok()) return answer.status;
    if (!answer.reply.attr) return Errc::corrupt;
    return to_attr(*answer.reply.attr);
}

Result<Bytes> data_of(const MetaAnswer& answer) {
    if (!answer.status.is_ok()) return answer.status;
    return Bytes(answer.reply.data.begin(), answer.reply.data.end());
}

wire::SetAttrT to_wire(InodeId ino, const SetAttrs& attrs) {
    using Bits = wire::SetAttrBits;
    wire::SetAttrT op;
    op.ino = ino.value;
    auto add = [&op](Bits bit) { op.valid |= static_cast<uint32_t>(bit); };
    if (attrs.mode) {
        add(Bits::mode);
        op.mode = *attrs.mode & 07777;
    }
    if (attrs.uid) {
        add(Bits::uid);
        op.uid = *attrs.uid;
    }
    if (attrs.gid) {
        add(Bits::gid);
        op.gid = *attrs.gid;
    }
    if (attrs.size) {
        add(Bits::size);
        op.size = *attrs.size;
        op.sparse = true;
        op.blocks_before = attrs.blocks_before;
        op.blocks_left = attrs.blocks_left;
    }
    if (attrs.atime_now) add(Bits::atime_now);
    if (attrs.mtime_now) add(Bits::mtime_now);
    if (attrs.atime && !attrs.atime_now) {
        add(Bits::atime);
        op.atime = attrs.atime->bits();
    }
    if (attrs.mtime && !attrs.mtime_now) {
        add(Bits::mtime);
        op.mtime = attrs.mtime->bits();
    }
    if (attrs.flags) add(Bits::flags);
    op.flags = attrs.flags.value_or(0);
    if (attrs.kill_suid) add(Bits::kill_suid);
    op.data_pending = attrs.data_pending;
    return op;
}

Status check_complete(const wire::AttrT* opened, uint32_t flags) {
    if (!opened || (opened->flags & InodeFlags::kDataPending) == 0 ||
        (flags & (OpenMode::kTruncate | OpenMode::kAsStored)) != 0 ||
        planted_bug("client.pending_file_opens"))
        return {};
    return Status(Errc::io, "the file is incomplete: its writer has not delivered the data");
}

}  // namespace lumeofs::client
