// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/file_leases.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/inode_flags.h"
#include "common/base/planted_bug.h"
#include "common/wire/bounds.h"
#include "common/wire/prefix_lease.h"
#include "metad/sessions/conflicts.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kLayoutWithOpen = 16;  // chunks whose grants ride on the reply of an open
constexpr size_t kCacheableLeases = size_t{1} << 20;  // further ones end at their last close

// The smallest span that contains `wanted` and satisfies F3.
ChunkSpan required_span(const std::optional<wire::AttrT>& attr, ChunkSpan wanted) {
    if (!attr || !S_ISREG(attr->mode) || attr->is_inline) return {};
    // A write would change these attributes, or must know the exact size.
    constexpr uint32_t kSpecial = InodeFlags::kProtected | InodeFlags::kCapability;
    if ((attr->mode & (S_ISUID | S_ISGID)) != 0 || (attr->flags & kSpecial) != 0) return {};
    const uint32_t end = ChunkSpan::index_of(attr->size);
    if (wanted.last < end || planted_bug("metad.span_without_end")) return wanted;
    return {std::min(wanted.first, end), ChunkSpan::kEnd};
}

// A new write lease does not make its holder the author of an incomplete file (R3).
void grant_lease(
    Clients& clients, SessionId id, const wire::AttrT& file, Lease mode, ChunkSpan span) {
    const InodeId ino{file.ino};
    const bool begins = mode == Lease::write && clients.leases.held(id, ino) != Lease::write;
    clients.leases.grant(id, ino, mode, span);
    if (begins && may_be_incomplete(clients, file))
        clients.leases.set_inherited(id, ino, file.mtime);
}

void describe_lease(Clients& clients, LiveSession& session, InodeId ino, wire::MetaReplyT* reply) {
    const Lease mode = clients.leases.held(session.id, ino);
    reply->lease = static_cast<wire::LeaseMode>(mode);
    if (mode != Lease::none) clients.leases.span(session.id, ino).put(reply);
    if (mode == Lease::write && reply->attr &&
        clients.readers.others_have(session.id, wire::prefix_lease_of(ino)))
        reply->first_byte = reply->attr->size;
    reply->sole_opener = clients.leases.only_opener(session.id, ino);
    reply->unknown_writer = mode == Lease::write && reply->attr &&
                            is_unknown_writer(clients.leader, session.id, *reply->attr);
    reply->grant_number = ++session.grants;
}

// The client's kernel serves the reads of that version.
void omit_paged_data(uint64_t paged_version, wire::MetaReplyT* reply) {
    reply->data_omitted = reply->lease == wire::LeaseMode::read && !reply->data.empty() &&
                          paged_version != 0 && reply->attr->data_version == paged_version;
    if (reply->data_omitted) reply->data.clear();
}

}  // namespace

void FileLeases::open(SessionId id, const wire::OpenT& op, const Answer& answer) {
    if (!op.batch.empty()) return open_batch(id, op, answer);
    const InodeId ino{op.ino};
    const bool writer = (op.flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
    const Task again = [=, this] { open(id, op, answer); };
    if (clients_.sessions.active(id) == nullptr)
        return answer(session_error(Errc::no_session, "the session was ended"));
    const Answer refuse = [=, this](wire::MetaReplyT refusal) {
        refusal.waits_for_start = static_cast<Errc>(refusal.errc) == Errc::unavailable &&
                                  !clients_.check_not_stopped(id, ino).is_ok();
        answer(refusal);
    };
    if (hold_back_.defers(again) || !is_allowed(id, ino, writer, refuse)) return;
    if (directories_.revoke_covers(id, {ino}, again)) return;
    if (!leader_.state.inode(ino)) return answer(session_error(Errc::stale, "the inode is gone"));
    if (writer && gates_.bars_lease(id, ino)) return gates_.wait(nullptr, again);
    const bool executes = (op.flags & static_cast<uint32_t>(wire::OpenFlags::execute)) != 0;
    const auto decided = [=](const Status& verdict) {
        verdict.is_ok() ? again() : answer(session_error(verdict));
    };
    if (writer && programs_.defers(id, ino, FileUse::write, decided)) return;
    if (executes && programs_.defers(id, ino, FileUse::execute, decided)) return;
    const bool is_new = !clients_.leases.is_ordinary(id, ino);
    // Registered before the recall, so that an unlink meanwhile keeps the data.
    clients_.leases.add_opener(id, ino, writer);
    if (writer) programs_.admit(id, ino, FileUse::write);
    if (executes) programs_.admit(id, ino, FileUse::execute);
    const bool shares = op.shares && !writer;
    const LeaseTable::Looked go = leader_.guarded([=, this](const wire::AttrT* shown) {
        LiveSession* session = clients_.sessions.active(id);
        if (session == nullptr)
            return answer(session_error(Errc::no_session, "the session was ended"));
        if (hold_back_.defers(again)) return;
        wire::MetaReplyT reply;
        const auto attr = leader_.state.inode(ino);
        if (!attr) {
            close(id, ino);
            return answer(session_error(Errc::stale, "the inode is gone"));
        }
        if (!is_allowed(id, ino, writer, refuse)) return;  // it may have been moved
        reply.attr = std::make_unique<wire::AttrT>(*attr);
        complete_open(*session, ino, writer, &reply, shares);
        if (is_new && reply.cacheable) clients_.leases.make_passive(id, ino);
        omit_paged_data(op.paged_version, &reply);
        reply.yields = shares && clients_.leases.is_yielded(ino);
        if (shown != nullptr && reply.lease == wire::LeaseMode::none)
            merge_shown(*shown, reply.attr.get());
        dress(clients_, id, &reply);
        answer(reply);
    });
    const Nanos now = leader_.loop.now();
    if (writer && clients_.leases.is_split(ino)) return clients_.leases.look(id, ino, now, go);
    const Task claimed = [go] { go(nullptr); };
    if (writer) return claim_for_writing(id, ino, {}, claimed);
    if (shares) return clients_.leases.claim(id, ino, Claim::share, now, claimed, Yield::allowed);
    clients_.leases.claim(id, ino, Claim::data, now, claimed);
}

void FileLeases::open_batch(SessionId id, const wire::OpenT& op, const Answer& answer) {
    LiveSession* session = clients_.sessions.active(id);
    if (session == nullptr) return answer(session_error(Errc::no_session, "the session was ended"));
    if (op.batch.size() > kMaxOpensPerBatch)
        return answer(session_error(Errc::inval, "too many files in one batch of opens"));
    // Speculation would use up, or else evade, a key's limit on operations.
    if (!may_cache(*session) || leader_.passes.is_limited(session->credential))
        return answer(session_error(Errc::nfile, "this session may not open files ahead"));
    const Task again = [=, this] { open_batch(id, op, answer); };
    if (hold_back_.defers(again)) return;
    ExportGuard guard(clients_, id);
    wire::MetaReplyT reply;
    for (uint32_t i = 0; i < op.batch.size(); ++i) {
        const InodeId ino{op.batch[i].ino()};
        const auto attr = leader_.state.inode(ino);
        if (!attr || !is_free_to_read(id, *attr) || !guard.check_data(ino, false).is_ok()) continue;
        wire::MetaReplyT& one = *reply.outcomes.emplace_back(std::make_unique<wire::MetaReplyT>());
        one.op = i;
        one.attr = std::make_unique<wire::AttrT>(*attr);
        const bool is_new = !clients_.leases.is_ordinary(id, ino);
        complete_open(*session, ino, false, &one, true);
        if (is_new) clients_.leases.make_passive(id, ino);
        omit_paged_data(op.batch[i].paged_version(), &one);
        dress(clients_, id, &one);
    }
    answer(reply);
}

bool FileLeases::is_free_to_read(SessionId id, const wire::AttrT& file) const {
    const InodeId ino{file.ino};
    const LeaseTable& leases = clients_.leases;
    return S_ISREG(file.mode) && file.nlink > 0 && file.size <= kChunkSize &&
           leases.grantable(id, ino, Lease::read) && leases.held(id, ino) != Lease::write &&
           leases.users(ino, FileUse::write).empty() && !leases.has_waiters(ino) &&
           !directories_.is_covered(id, ino);
}

bool FileLeases::may_cache(const LiveSession& session) const {
    return clients_.leases.count() < kCacheableLeases && memory_.may_cache(session.credential);
}

// Also recalls the attributes that others cache, and grants none meanwhile.
void FileLeases::claim_for_writing(SessionId id, InodeId ino, ChunkSpan wanted, const Task& go) {
    clients_.readers.block(ino);
    const Task claimed = leader_.guarded([=, this] {
        // SharePages may have been granted meanwhile.
        clients_.readers.others_have(id, ino) && !planted_bug("ns.no_read_recall")
            ? claim_for_writing(id, ino, wanted, go)
            : go();
        clients_.readers.unblock(ino);
    });
    const LeaseTable::Needed needed = [=, this] {
        return wanted.whole() ? wanted : required_span(leader_.state.inode(ino), wanted);
    };
    clients_.readers.recall_others(id, ino, leader_.loop.now(), leader_.guarded([=, this] {
        clients_.leases.claim_chunks(id, ino, needed, leader_.loop.now(), claimed);
    }));
}

void FileLeases::complete_open(
    LiveSession& session, InodeId ino, bool writer, wire::MetaReplyT* reply, bool shares) {
    LeaseTable& leases = clients_.leases;
    leases.add_opener(session.id, ino, writer);
    const Lease mode = writer ? Lease::write : Lease::read;
    const bool barred =
        writer && (clients_.readers.others_have(session.id, ino) ||
                   clients_.readers.others_have(session.id, wire::prefix_lease_of(ino)) ||
                   gates_.bars_lease(session.id, ino));
    const bool free =
        shares ? leases.grantable(session.id, ino, mode)
               : leases.only_opener(session.id, ino) && leases.grantable(session.id, ino);
    if (free && !barred && !leader_.state.tail_uncut(ino) && fencing_.data_settled(ino) &&
        !leases.stranger_may_hold(ino))
        grant_lease(clients_, session.id, *reply->attr, mode, {});
    // The lock lease of a closed file would delay other sessions if its holder died.
    if (!shares) reply->lock_lease = locks_.opened(session, ino);
    reply->cacheable = shares && may_cache(session);
    reply->logs_changes = clients_.leader.state.logs_changes();
    describe_lease(clients_, session, ino, reply);
    fill_layout(session.id, ino, writer && reply->lease == wire::LeaseMode::write, reply);
}

void FileLeases::acquire(SessionId id, const wire::AcquireLeaseT& op, const Answer& answer) {
    const InodeId ino{op.ino};
    const auto mode = static_cast<Lease>(op.mode);
    const bool writes = mode == Lease::write;
    if (mode != Lease::read && !writes)
        return answer(session_error(Errc::protocol, "a lease is taken in mode read or write"));
    const Task again = [=, this] { acquire(id, op, answer); };
    if (!is_allowed(id, ino, writes, answer) || directories_.revoke_covers(id, {ino}, again))
        return;
    if (!fencing_.data_settled(ino)) return fencing_.when_data_settled(ino, again);
    const bool splits = writes && clients_.leases.written_by_other(id, ino);
    const ChunkSpan wanted = splits ? ChunkSpan::of(op) : ChunkSpan{};
    const Task go = leader_.guarded([=, this] {
        LiveSession* session = clients_.sessions.active(id);
        if (session == nullptr)
            return answer(session_error(Errc::no_session, "the session was ended"));
        if (hold_back_.defers(again)) return;
        if (!is_allowed(id, ino, writes, answer)) return;  // it may be new, or moved
        if (!fencing_.data_settled(ino)) return again();   // the holder has lapsed meanwhile
        if (writes && gates_.bars_lease(id, ino)) return gates_.wait(nullptr, again);
        const auto attr = leader_.state.inode(ino);
        if (!attr) return answer(session_error(Errc::stale, "the inode is gone"));
        if (leader_.state.tail_uncut(ino))
            return answer(session_error(Errc::unavailable, "the file's tail is being cut"));
        LeaseTable& leases = clients_.leases;
        // A stream needs the following chunks next.
        const uint32_t last_full = std::max(ChunkSpan::index_of(attr->size), 1U) - 1;
        const ChunkSpan span = leases.widened(id, ino, required_span(attr, wanted), last_full);
        if (leases.grantable(id, ino, mode, span)) grant_lease(clients_, id, *attr, mode, span);
        wire::MetaReplyT reply;
        reply.attr = std::make_unique<wire::AttrT>(*attr);
        describe_lease(clients_, *session, ino, &reply);
        fill_layout(id, ino, reply.lease == wire::LeaseMode::write, &reply);
        dress(clients_, id, &reply);
        answer(reply);
    });
    if (writes) return claim_from(id, ino, op.first_byte, wanted, go);
    clients_.leases.claim(id, ino, Claim::share, leader_.loop.now(), go, Yield::allowed);
}

// If the file grows past `first_byte` meanwhile, the lease begins later and the writer asks again.
void FileLeases::claim_from(
    SessionId id, InodeId ino, uint64_t first_byte, ChunkSpan wanted, const Task& go) {
    const auto attr = first_byte > 0 ? leader_.state.inode(ino) : std::nullopt;
    if (attr && first_byte >= attr->size) return claim_for_writing(id, ino, wanted, go);
    const InodeId prefix = wire::prefix_lease_of(ino);
    clients_.readers.block(prefix);
    clients_.readers.recall_others(id, prefix, leader_.loop.now(), leader_.guarded([=, this] {
        claim_for_writing(id, ino, wanted, [=, this] {
            go();
            clients_.readers.unblock(prefix);
        });
    }));
}

void FileLeases::fill_layout(SessionId id, InodeId ino, bool writable, wire::MetaReplyT* reply) {
    wire::MetaReplyT layout = leader_.state.layout(ino, 0, kLayoutWithOpen, id, writable);
    if (layout.errc != 0) return;  // no regular file: nothing to lay out
    if (writable) leader_.state.add_quota_rooms(ino, reply);
    reply->grants = std::move(layout.grants);
    reply->data = std::move(layout.data);
    // Whether these are all chunks of the file: the rest is asked for by GetLayout.
    const uint64_t size = reply->attr ? reply->attr->size : 0;
    reply->whole_layout = size <= uint64_t{kLayoutWithOpen} * kChunkSize;
}

bool FileLeases::is_allowed(SessionId id, InodeId ino, bool writes, const Answer& refuse) {
    ExportGuard guard(clients_, id);
    Status allowed = guard.check_data(ino, writes);
    if (allowed.is_ok() && writes) allowed = clients_.check_not_stopped(id, ino);
    guard.count(allowed.code());
    if (!allowed.is_ok()) refuse(session_error(allowed));
    return allowed.is_ok();
}

void FileLeases::show(SessionId id, uint64_t look, wire::AttrT attr) {
    ExportGuard(clients_, id).take_in_shown(&attr);
    attr.ctime_ns = std::min(attr.ctime_ns, leader_.latest_time());  // other mounts go by it
    clients_.leases.show(id, look, attr, leader_.loop.now());
}

void FileLeases::close(SessionId id, InodeId ino) {
    locks_.closed(id, ino);
    clients_.leases.remove_opener(id, ino);
    clients_.leases.give_back(id, ino, leader_.loop.now());
    const InodeId prefix = wire::prefix_lease_of(ino);
    if (clients_.readers.has(id, prefix) && leader_.state.directory_of(ino) != ino)
        clients_.readers.give_back(id, prefix);
}

// Readers of pages and writers take turns: each goes behind whoever waits already.
void FileLeases::share_pages(SessionId id, InodeId ino, const Answer& answer) {
    if (hold_back_.defers([=, this] { share_pages(id, ino, answer); })) return;
    if (!is_allowed(id, ino, false, answer)) return;
    auto claimed = [=, this] {
        LiveSession* session = clients_.sessions.active(id);
        if (!session) return answer(session_error(Errc::no_session, "the session was ended"));
        if (hold_back_.defers([=, this] { share_pages(id, ino, answer); })) return;
        if (!clients_.readers.grant_or_wait(id, ino, [=, this] { share_pages(id, ino, answer); }))
            return;
        wire::MetaReplyT reply;
        reply.grant_number = ++session->grants;
        answer(reply);
    };
    clients_.leases.claim(id, ino, Claim::pages, leader_.loop.now(), leader_.guarded(claimed));
}

}  // namespace lumeofs::metad
