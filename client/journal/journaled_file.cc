// SPDX-License-Identifier: Apache-2.0
#include "client/journal/journaled_file.h"

#include <algorithm>

#include "client/rpc/convert.h"

namespace lumeofs::client {
namespace {

std::unique_ptr<wire::JournalAttrsT> saved_attrs(const SetAttrs& attrs) {
    if (attrs == SetAttrs{}) return nullptr;
    auto saved = std::make_unique<wire::JournalAttrsT>();
    saved->mode = attrs.mode;
    saved->uid = attrs.uid;
    saved->gid = attrs.gid;
    saved->flags = attrs.flags;
    if (attrs.atime) saved->atime = attrs.atime->bits();
    if (attrs.mtime) saved->mtime = attrs.mtime->bits();
    return saved;
}

SetAttrs restored_attrs(const wire::JournalAttrsT* saved) {
    SetAttrs attrs;
    if (!saved) return attrs;
    attrs.mode = saved->mode;
    attrs.uid = saved->uid;
    attrs.gid = saved->gid;
    attrs.flags = saved->flags;
    if (saved->atime) attrs.atime = FileTime(*saved->atime);
    if (saved->mtime) attrs.mtime = FileTime(*saved->mtime);
    return attrs;
}

// The grant that the predecessor had, without the layout.
void restore_lease(const wire::JournalFileT& saved, Inode& inode) {
    wire::MetaReplyT grant;
    grant.lease = wire::LeaseMode::write;
    grant.attr = std::make_unique<wire::AttrT>(*saved.attr);
    grant.data = saved.inline_data;
    ChunkSpan{saved.first_chunk, saved.last_chunk}.put(&grant);
    grant.first_byte = saved.first_byte;
    inode.pages.served_unleased(saved.attr->data_version);  // the lease has protected them
    inode.adopt_grant(grant, saved.is_shared);
    inode.last_attr = inode.held->attr;
    Held& held = *inode.held;
    held.layout = {};
    held.attr_known = false;
    held.announced = saved.is_announced;
    held.grower = saved.is_grower;
    held.wrote_below_end = true;
    held.requested = restored_attrs(saved.requested.get());
    if (saved.mark == static_cast<uint8_t>(PendingMark::in_force)) inode.unwritten.mark_pending();
    if (saved.mark == static_cast<uint8_t>(PendingMark::kept)) inode.unwritten.keep_mark();
}

// The changes without bytes, up to the moment of the file's record.
void restore_attributes(const wire::JournalFileT& saved, Inode& inode, bool has_writes) {
    Held& held = *inode.held;
    inode.unwritten.skip_to(saved.last_change);
    if (saved.committed >= saved.last_change) return;
    if (!has_writes) inode.unwritten.was_no_append();
    held.mtime = FileTime(saved.mtime);
    held.mtime_changed = saved.is_mtime_changed;
    held.changed_at = saved.changed_at_ns;
    held.gathered = restored_attrs(saved.gathered.get());
    if (saved.is_closed) inode.unwritten.closed_early();
}

void restore_write(const JournalContents::Write& write, Inode& inode) {
    const wire::JournalRecordT& record = write.record;
    const Held& held = *inode.held;
    std::optional<CopyOwner> owner;
    if (record.owner) owner = {record.owner->uid(), record.owner->gid(), record.owner->may_read()};
    inode.writers.add(record.thread, owner);
    if (held.small() && std::max(held.size, record.offset + write.data.size()) > kInlineMax)
        inode.move_out();
    inode.unwritten.skip_to(record.change - 1);
    record.keeps_size ? inode.reserve(write.data, record.time_ns)
                      : inode.write(record.offset, write.data, record.time_ns);
    if (!record.is_append) inode.unwritten.was_no_append();
    if (record.is_batched)
        inode.page_batch.page_buffered(inode.last_change(), inode.opens.has_mappers());
}

}  // namespace

wire::JournalLease journaled_lease(const Lease& lease) {
    if (!lease.forgotten()) return wire::JournalLease::held;
    return lease.reclaims_all() ? wire::JournalLease::lost_with_pages : wire::JournalLease::lost;
}

wire::JournalFileT describe_file(const Inode& inode) {
    const Held& held = *inode.held;
    wire::JournalFileT saved;
    saved.attr = std::make_unique<wire::AttrT>();
    put_attr(held.attr, saved.attr.get());
    saved.attr->truncate_generation = held.truncate_generation;
    saved.attr->is_inline = held.is_inline;
    saved.inline_data = held.inline_data;
    saved.lease = journaled_lease(inode.lease);
    saved.first_chunk = inode.lease.span().first;
    saved.last_chunk = inode.lease.span().last;
    saved.first_byte = inode.lease.first_byte();
    saved.is_shared = inode.lease.shared();
    saved.is_announced = held.has_announced();
    saved.is_grower = held.grower;
    saved.last_change = inode.last_change();
    saved.committed = inode.unwritten.committed();
    saved.mark = static_cast<uint8_t>(inode.unwritten.mark());
    saved.is_closed = inode.unwritten.was_closed_early();
    saved.mtime = held.mtime.bits();
    saved.is_mtime_changed = held.mtime_changed;
    saved.changed_at_ns = held.changed_at;
    saved.gathered = saved_attrs(held.gathered);
    saved.requested = saved_attrs(held.requested);
    return saved;
}

void restore_file(const JournalContents::File& saved,
                  Inode& inode,
                  const std::function<void(const JournalContents::Write&)>& written) {
    const wire::JournalFileT& state = saved.state;
    restore_lease(state, inode);
    inode.unwritten.skip_to(state.committed);
    inode.unwritten.commit_covered(state.committed);
    bool has_attributes = false;
    for (const JournalContents::Write& write : saved.writes) {
        if (write.record.change <= state.committed) continue;
        if (write.record.change > state.last_change && !std::exchange(has_attributes, true))
            restore_attributes(state, inode, true);
        restore_write(write, inode);
        written(write);
    }
    if (!has_attributes) restore_attributes(state, inode, !saved.writes.empty());
}

// The bytes of a commit that leaves others behind are written again, which changes nothing.
void learn_outcome(Inode& inode,
                   const wire::MutationOpUnion& op,
                   uint64_t covered,
                   const wire::AttrT* attr) {
    Held& held = *inode.held;
    const wire::CommitWriteT* commit = op.AsCommitWrite();
    if (commit && commit->moved_out) {
        held.moving.under_way = held.is_inline = false;
        held.inline_data.clear();
        held.layout = {};
    }
    if (inode.dirty() && covered >= inode.last_change()) {
        inode.unwritten.discard();
        inode.page_batch = {};
        held.inline_change = {};
        held.gathered = {};
        held.mtime_changed = false;
    }
    if (!attr || attr->version <= held.attr.version) return;
    inode.learn(*attr);
    held.written_end = held.attr.size;
    if (!inode.dirty()) return held.cut_inline();
    if (!held.is_inline) inode.unwritten.was_in_place();
}

}  // namespace lumeofs::client
