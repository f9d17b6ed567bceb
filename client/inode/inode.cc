// SPDX-License-Identifier: Apache-2.0
#include "client/inode/inode.h"

#include <cstring>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/assert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {

WriteBackFacts Inode::write_back_facts() const {
    using State = WriteBackFacts::Lease;
    WriteBackFacts facts;
    facts.is_halted = is_lost() || lease.releasing() || page_batch.has_failed();
    facts.lease = !lease.writes()     ? State::none
                  : lease.returning() ? State::returning
                                      : State::held;
    facts.is_exclusive = lease.is_exclusive();
    if (!held) return facts;
    facts.is_small = held->small();
    facts.has_chunks = held->grower;
    facts.move_out_change = held->moving.under_way ? held->moving.change : 0;
    facts.move_refused = held->moving.refused;
    facts.has_unused_chunks = held->moving.taken_back;
    facts.may_overwrite = held->may_overwrite();
    facts.mtime_committed = held->mtime_committed;
    facts.size_committed = held->size == held->attr.size;
    facts.ends_with_commit = held->ends_with_commit();
    return facts;
}

CloseFacts Inode::close_facts() const {
    return {.has_lease = lease.held(),
            .writes = lease.writes(),
            .is_shared = lease.shared(),
            .is_dirty = dirty(),
            .ends_with_commit = held && held->ends_with_commit(),
            .is_busy = busy() || lease.has_waiters()};
}

PageFacts Inode::page_facts() const {
    return {.is_lost = is_lost(),
            .has_mappers = opens.has_mappers(),
            .is_writing = unsaved() || lease.writes()};
}

std::optional<PageVersion> Inode::clean_version() const {
    if (!held || dirty() || unwritten.committing()) return std::nullopt;
    return PageVersion::of(held->attr);
}

void Inode::pages_diverged() {
    retained.invalidated();
    pages.became_stale();
}

void Inode::note_writer(int32_t pid, const std::optional<CopyOwner>& user) {
    if (!dirty() || unwritten.has_only_mark()) writers.clear();
    writers.add(pid, user);
}

void Inode::adopt_grant(const wire::MetaReplyT& reply, bool shared) {
    // Our changes stay; what was committed may have changed.
    const bool again = lease.forgotten() && dirty();
    const bool was_partial = lease.partial();
    const bool had_pages = has_exclusive_pages() && !retained.is_unknown();
    if (held) retained.lease_ended(PageVersion::of(held->attr));
    lease.granted(reply.lease, shared, ChunkSpan::of(reply), reply.first_byte);
    if (lease.partial() || !reply.attr || reply.attr->data_version != known_data_version())
        unwritten.output_ended();
    if (lease.partial()) unwritten.leave_log();
    if (!again) {
        LFS_ASSERT(!dirty());
        held = std::make_unique<Held>(cache_budget);
        held->attr.ino = ino;
    }
    extents.reset();
    held->attr.version = 0;
    held->grower = false;
    if (reply.attr) learn(*reply.attr);
    lease.partial() ? retained.invalidated() : retained.lease_began(PageVersion::of(held->attr));
    if (had_pages && (!retained.is_current() || !retained.outdated().empty())) pages_diverged();
    // This lease takes over, since the prefix lease would not follow a truncation by this mount.
    if (pages.has_only_prefix() && !pages.has_sweep() && !lease.partial()) {
        pages.file_leased();
        retained.filled();
    }
    if (lease.writes()) pages.version_leased(held->attr.data_version);
    held->adopt_layout(reply);
    held->learn_quota(reply);
    if (was_partial) held->size = std::max(held->size, held->attr.size);
    held->mtime_committed = false;
    held->unknown_writer_at = reply.unknown_writer ? held->attr.version : 0;
    unsettled = (held->attr.flags & InodeFlags::kOverwriting) != 0;
    if (again) return;
    held->written_end = held->attr.size;
    if (held->is_inline) held->inline_data.assign(reply.data.begin(), reply.data.end());
    if (reply.data_omitted) held->omit_contents();
}

void Inode::end_lease() {
    lease.ended();
    ++serial;
    extents.reset();
    retained.lease_ended(clean_version());
    if (!held) return;
    if (lease.yielded() == wire::LeaseMode::write) pages.served_unleased(held->attr.data_version);
    kernel_size.size_known(held->size);
    last_attr = held->attr;
    use.lease_ended(!held->quota_accounts.empty());
    held->cache.clear();
    if (!planted_bug("client.keep_grant_after_lease")) held.reset();
}

void Inode::void_data() {
    ++serial;
    extents.reset();
    if (held) held->forget_chunks();
}

void Inode::learn(const wire::AttrT& attr) {
    if (!held || attr.version < held->attr.version) return;
    // If another session holds the file's end, the size in a reply may not be committed yet.
    const uint64_t size =
        lease.span().has_end() || held->attr.size == 0 ? attr.size : held->attr.size;
    // A read lease that has expired has not protected the pages.
    if (retained.is_current() && !lease.writes() && attr.data_version != held->attr.data_version)
        pages_diverged();
    held->attr = to_attr(attr);
    held->attr.size = size;
    held->attr_known = true;
    held->truncate_generation = attr.truncate_generation;
    held->is_inline = attr.is_inline;
    if (dirty()) return;
    held->size = size;
    held->mtime = FileTime(attr.mtime);
}

void Inode::learn_unleased(const Attr& attr) {
    if (attr.data_version != last_attr.data_version) unwritten.output_ended();
    last_attr = attr;
}

void Inode::wake_readers() {
    for (Task& task : lease.take_readers()) task();
}

Attr Inode::overlaid(Attr attr) const {
    if (held && dirty()) {
        const Attr theirs = attr;
        held->lay_over(unwritten.buffer().bytes() + unwritten.chunks.untold_bytes(), &attr);
        if (lease.partial()) {
            attr.size = std::max(attr.size, theirs.size);
            attr.mtime = std::max(attr.mtime, theirs.mtime);
        }
    }
    if (pending_stores_end() > 0) show_at_least_one_block(&attr);
    return attr;
}

void Inode::write(uint64_t offset, const Buffer& data, int64_t now_ns) {
    const uint64_t end = offset + data.size();
    if (held->small() && std::max(held->size, end) > kInlineMax) move_out();
    if (held->small()) {
        if (held->inline_data.size() < end) held->inline_data.resize(end);
        std::memcpy(held->inline_data.data() + offset, data.data(), data.size());
        held->inline_change.add({offset, end});
        unwritten.touch();
    } else {
        unwritten.write(offset, data);
        if (offset < held->tail_start()) {
            unwritten.was_in_place();
            // An early announcement that has come true lasts as long as any other.
            held->announced |= held->may_overwrite();
        }
    }
    unwritten.changed_since_salvage();
    held->cache.drop(offset, data.size());
    extents.reset();
    held->wrote_below_end |= offset < held->size;
    held->size = std::max(held->size, end);
    held->modified(now_ns);
}

void Inode::reserve(const Buffer& zeros, int64_t now_ns) {
    const uint64_t size = held->size;
    write(0, zeros, now_ns);
    held->size = size;
    held->reserved_end = zeros.size();
}

void Inode::move_out() {
    const uint64_t length = std::min<uint64_t>(held->inline_data.size(), held->size);
    const View bytes = View(held->inline_data).first(length);
    if (length > 0) unwritten.write(0, Buffer::copy_of(bytes));
    unwritten.touch();
    held->moving.under_way = true;
    held->moving.size = held->size;
    held->moving.change = last_change();
    held->inline_change = {};
    held->layout.complete = true;
}

void Inode::stay_inline() {
    held->moving.under_way = held->moving.refused = false;
    held->moving.taken_back = std::exchange(held->grower, false);
    // It may have been made longer than its inline data: what lies behind is a hole.
    const uint64_t bytes = std::min<uint64_t>(held->moving.size, kInlineMax);
    held->inline_data.resize(bytes);
    held->inline_change = {0, bytes};
    held->size = held->moving.size;
    unwritten.touch();
}

std::string Inode::describe() const {
    std::string text =
        "inode " + ino.to_string() + ": lease " + std::to_string(static_cast<int>(lease.mode()));
    auto flag = [&text](bool on, const char* name) {
        if (on) text += std::string(", ") + name;
    };
    auto count = [&text](size_t number, const char* name) {
        if (number != 0) text += ", " + std::to_string(number) + " " + name;
    };
    flag(lease.shared(), "shared");
    flag(lease.partial(), "partial");
    flag(lease.forgotten(), "forgotten");
    flag(lease.has_yielded(), "yielded");
    flag(lease.returning(), "winding");
    flag(lease.releasing(), "releasing");
    flag(lease.busy(), "busy");
    flag(lease.is_exclusive(), "exclusive");
    flag(unwritten.committing(), "committing");
    flag(unwritten.allocation.under_way(), "allocating");
    flag(held && held->moving.under_way, "moving out");
    flag(dirty(), "dirty");
    flag(pages.has_sweep(), "taking pages back");
    count(pages.queued().size(), "requests for pages");
    count(opens.handles(), "handles");
    count(opens.operations(), "pending");
    count(lease.waiters().size(), "waiters");
    flag(unwritten.is_awaited(), "awaited");
    count(unwritten.allocation.parked().size(), "parked pieces");
    count(unwritten.buffer().pieces_in_flight(), "pieces in flight");
    count(opens.requests(), "requests about opens");
    return text;
}

}  // namespace lumeofs::client
