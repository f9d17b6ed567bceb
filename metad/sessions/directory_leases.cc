// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/directory_leases.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/base/thin_out.h"
#include "common/wire/footprint.h"
#include "common/wire/permission_lease.h"
#include "metad/sessions/conflicts.h"
#include "metad/sessions/directory_news.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kPauseLeast = 2 * kSecond;
constexpr Nanos kPauseMost = 64 * kSecond;
constexpr size_t kCreatorsMax = 65'536;
constexpr size_t kPausesMax = 64 * 1024;
// Beyond this, readers lose more by not caching than the writer gains. On slow disks, a poller
// that sleeps between its queries already waits for more than half of its time.
constexpr Nanos kFlushWaitPerSecondMax = 800 * kMillisecond;

}  // namespace

// A file that he has open is nobody else's alone. His write-backs must wait for no recall [29].
InodeId DirectoryLeases::cover(SessionId session, InodeId ino) const {
    const LeaseTable& leases = clients_.leases;
    if (leases.has_open(session, ino) || leases.held(session, ino) != Lease::none) return {};
    const InodeId directory = leader_.state.directory_of(ino);
    if (directory != ino && planted_bug("metad.files_not_covered")) return {};
    return directory && leases.written_by_other(session, directory) ? directory : InodeId{};
}

bool DirectoryLeases::revoke_covers(SessionId session,
                                    const std::vector<InodeId>& inodes,
                                    Task again) {
    for (InodeId ino : inodes) {
        note_request(session, ino);
        const InodeId directory = cover(session, ino);
        if (!directory) continue;
        pause(directory);
        clients_.leases.claim(session,
                              directory,
                              Claim::change,
                              leader_.loop.now(),
                              leader_.guarded(std::move(again)));
        return true;
    }
    return false;
}

bool DirectoryLeases::flush_covers(SessionId session,
                                   const std::vector<InodeId>& inodes,
                                   std::set<InodeId>* flushed,
                                   Task again) {
    for (InodeId ino : inodes) {
        note_request(session, ino);
        const InodeId directory = cover(session, ino);
        if (!directory || !flushed->insert(directory).second) continue;
        expire_flush_waits();
        if (flush_waits_[directory] > kFlushWaitPerSecondMax) {
            flush_waits_.erase(directory);
            pauses_.erase(directory);  // mere readers cause only the shortest pause
            return revoke_covers(session, {ino}, std::move(again));
        }
        const Nanos now = leader_.loop.now();
        const Task obeyed = [this, directory, now, again = std::move(again)] {
            count_flush(directory, now);
            again();
        };
        clients_.leases.claim(session, directory, Claim::flush, now, leader_.guarded(obeyed));
        return true;
    }
    return false;
}

void DirectoryLeases::expire_flush_waits() {
    const Nanos now = leader_.loop.now();
    if (now - flush_waits_since_ < kSecond) return;
    flush_waits_.clear();
    flush_waits_since_ = now;
}

void DirectoryLeases::count_flush(InodeId directory, Nanos began) {
    expire_flush_waits();
    flush_waits_[directory] += leader_.loop.now() - began;
}

void DirectoryLeases::pause(InodeId directory) {
    const Nanos now = leader_.loop.now();
    thin_out_if_full(pauses_, kPausesMax);
    Pause& pause = pauses_[directory];
    if (now >= pause.until) {
        const bool recurs = now - pause.until < 2 * pause.length;
        pause.length = recurs ? std::min(2 * pause.length, kPauseMost) : kPauseLeast;
    }
    pause.until = now + pause.length;
}

void DirectoryLeases::on_mkdir(SessionId session, const wire::MetaReplyT& reply) {
    if (!reply.attr) return;
    const InodeId directory{reply.attr->ino};
    if (reply.errc != 0) return note_request(session, directory);
    if (creators_.size() >= kCreatorsMax) creators_.erase(creators_.begin());
    creators_[directory] = session;
}

void DirectoryLeases::note_request(SessionId session, InodeId ino) {
    if (creators_.empty()) return;
    const auto created = creators_.find(leader_.state.directory_of(ino));
    if (created != creators_.end() && created->second != session) creators_.erase(created);
}

bool DirectoryLeases::is_in_scope(SessionId session, InodeId directory, wire::LeaseScope scope) {
    const auto created = creators_.extract(directory);
    if (scope == wire::LeaseScope::only_private) return created && created.mapped() == session;
    return scope == wire::LeaseScope::any_directory;
}

bool DirectoryLeases::grant(SessionId session,
                            const wire::AttrT& directory,
                            const wire::ReadDirT& op) {
    const InodeId ino{directory.ino};
    const Nanos now = leader_.loop.now();
    LeaseTable& leases = clients_.leases;
    if (leases.held(session, ino) != Lease::write) {
        if (op.cookie != 0) return false;  // he has lost it, and his log may not know yet
        if (!is_in_scope(session, ino, op.scope)) return false;
        const auto pause = pauses_.find(ino);
        const bool paused = pause != pauses_.end() && now < pause->second.until;
        // While strangers may come, everything counts as open.
        const bool calm = clients_.readers.is_calm(session, ino, now) ||
                          planted_bug("metad.writer_beside_readers");
        if (paused || directory.nlink == 0 || leases.is_open(ino) ||
            !leases.grantable(session, ino) || !calm)
            return false;
        if (gates_.bars_lease(session, ino)) return false;
        // The holder could change the permissions in its log.
        const InodeId permissions = wire::permission_lease_of(ino);
        clients_.readers.recall_all_but(session, permissions, now);
        if (clients_.readers.others_have(session, permissions)) return false;
        leases.grant(session, ino, Lease::write);
    }
    clients_.readers.give(session, ino, now);
    return true;
}

void DirectoryLeases::add_quotas(InodeId directory, wire::MetaReplyT* page) const {
    if (planted_bug("metad.log_below_quota")) return;
    leader_.state.add_quota_states(directory, page);
    page->quota_epoch = gates_.quota_epoch();
}

// The directory itself is his alone if no other kernel must hear of its rename or removal.
void DirectoryLeases::find_alone(const LiveSession& session, wire::MetaReplyT* page) const {
    const InodeId directory{page->attr->ino};
    if (!DirectoryNews::concerns_others(clients_, session.id, directory))
        page->alone.push_back(directory.value);
    const LeaseTable& leases = clients_.leases;
    for (const auto& entry : page->entries) {
        const InodeId ino{entry->ino};
        if (!entry->attr || S_ISDIR(entry->attr->mode)) continue;
        if (may_be_incomplete(clients_, *entry->attr)) continue;
        const bool one_name =
            entry->attr->nlink == 1 && leader_.state.directory_of(ino) == directory;
        if (!one_name && !planted_bug("metad.links_are_alone")) continue;
        if (leases.only_opener(session.id, ino) && leases.grantable(session.id, ino) &&
            !leases.stranger_may_hold(ino) && !clients_.readers.others_have(session.id, ino)) {
            page->alone.push_back(ino.value);
            // The session's own recall has marked the file as contended, so the page left it out.
            const Nanos now = leader_.loop.now();
            if (clients_.readers.has(session.id, ino) ||
                !clients_.readers.is_calm(session.id, ino, now))
                continue;
            clients_.readers.give(session.id, ino, now);
            page->kept.push_back(ino.value);
        }
    }
}

void DirectoryLeases::declare_cached(LiveSession& session) {
    const Nanos now = leader_.loop.now();
    std::set<InodeId> cached;
    ExportGuard guard(clients_, session.id);
    std::erase_if(session.declared, [&](const wire::OpenRecordT& open) {
        if (open.lent && guard.may_declare(InodeId{open.ino}, false))
            cached.insert(InodeId{open.ino});
        return open.lent;
    });
    clients_.readers.keep_only(session.id, cached, now);
    // A rename declares its target directory before it has a lease there, and another session may
    // be writing it (N1).
    const LeaseTable& leases = clients_.leases;
    for (const InodeId ino : cached) {
        if (!leases.grantable(session.id, ino) && leases.written_by_other(session.id, ino))
            clients_.readers.recall(session.id, ino, now);
    }
}

// By the state before the batch. If an operation has moved a name since, that one was checked.
bool DirectoryLeases::is_leased(SessionId session,
                                const wire::LoggedOpT& op,
                                const std::set<InodeId>& made) const {
    const auto holds = [&](InodeId ino) {
        return made.contains(ino) || clients_.leases.held(session, ino) == Lease::write;
    };
    const wire::Footprint print = wire::footprint_of(op.op);
    if (print.write_lease) return holds(print.write_lease);
    if (!std::ranges::all_of(print.names, holds, &wire::Footprint::Name::parent)) return false;
    return std::ranges::all_of(leader_.state.lease_targets(op.op), [&](InodeId ino) {
        return made.contains(ino) || holds(leader_.state.directory_of(ino));
    });
}

void DirectoryLeases::check(SessionId session, wire::BatchT* batch) const {
    std::set<InodeId> made;
    for (const auto& op : batch->ops) {
        const bool leased = is_leased(session, *op, made) || planted_bug("metad.batch_unchecked");
        op->refused = leased ? 0 : static_cast<uint16_t>(Errc::recall);
        if (op->op.AsMake()) made.insert(InodeId{op->ino});
        op->open |= op->ino != 0 && clients_.leases.is_open(InodeId{op->ino});
    }
}

void DirectoryLeases::made(LiveSession& session, InodeId ino, const wire::MakeT& op) {
    const bool directory = S_ISDIR(op.mode);
    const bool writer = (op.open_flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
    clients_.readers.give(session.id, ino, leader_.loop.now());
    if (directory) DirectoryNews::shown(session, ino);
    if (op.open_flags != 0) clients_.leases.add_opener(session.id, ino, writer);
    if ((directory || op.open_flags != 0) && clients_.leases.grantable(session.id, ino))
        clients_.leases.grant(session.id, ino, directory || writer ? Lease::write : Lease::read);
}

void DirectoryLeases::applied(LiveSession& session,
                              const wire::BatchT& batch,
                              const wire::MetaReplyT& reply) {
    size_t count = std::min<size_t>(reply.changes, batch.ops.size());
    if (count > 0 && !reply.outcomes.empty() && reply.outcomes.back()->op == count - 1) --count;
    for (size_t i = 0; i < count; ++i) {
        const wire::LoggedOpT& op = *batch.ops[i];
        const InodeId ino{op.ino};
        if (const auto* make = op.op.AsMake()) {
            made(session, ino, *make);
        } else if (ino && !leader_.state.directory_of(ino)) {
            clients_.readers.give_back(session.id, ino);
            clients_.leases.give_back(session.id, ino, leader_.loop.now());
        }
    }
}

}  // namespace lumeofs::metad
