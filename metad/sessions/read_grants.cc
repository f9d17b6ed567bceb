// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/read_grants.h"

#include <sys/stat.h>

#include "common/base/planted_bug.h"
#include "common/wire/permission_lease.h"
#include "common/wire/views.h"
#include "metad/sessions/directory_news.h"

namespace lumeofs::metad {
namespace {

// Another session may have logged changes of such a directory. Its own query has them committed.
void collapse_covered(const DirectoryLeases& leases, SessionId session, wire::MetaReplyT* page) {
    std::vector<std::unique_ptr<wire::DirEntryT>> kept;
    uint8_t depth_max = UINT8_MAX;
    for (auto& entry : page->entries) {
        wire::EntryDetailsT& details = *entry->details;
        if (details.depth > depth_max) continue;
        const bool collapses =
            details.is_expanded && leases.is_covered(session, InodeId{entry->ino});
        depth_max = collapses ? details.depth : UINT8_MAX;
        if (collapses) details.is_expanded = false;
        kept.push_back(std::move(entry));
    }
    page->entries = std::move(kept);
}

}  // namespace

void ReadGrants::keep_changed(LiveSession& session,
                              const wire::AttrT& attr,
                              wire::MetaReplyT* reply) {
    if (attr.nlink == 0) return;  // N20
    if (!directories_.is_covered(session.id, InodeId{attr.ino}))
        keep(session, InodeId{attr.ino}, attr.mode, reply);
}

// Requires: no other session's directory covers it.
void ReadGrants::keep(LiveSession& session, InodeId ino, uint32_t mode, wire::MetaReplyT* reply) {
    if (S_ISDIR(mode)) DirectoryNews::shown(session, ino);
    if (!S_ISDIR(mode) && clients_.leases.written_by_other(session.id, ino)) return;
    // Its leases end without a recall when it is freed, but the trash can bring it back (N20).
    if (reply->attr && reply->attr->ino == ino.value && reply->attr->nlink == 0) return;
    if (!clients_.readers.grant(session.id, ino, leader_.loop.now())) return;
    reply->kept.push_back(ino.value);
}

// False: another session may change the inode in its log, so it must not be cached (N11).
bool ReadGrants::keep_uncovered(LiveSession& session,
                                InodeId ino,
                                uint32_t mode,
                                wire::MetaReplyT* reply) {
    if (directories_.is_covered(session.id, ino) && !planted_bug("metad.covered_is_cached")) {
        if (S_ISDIR(mode)) DirectoryNews::shown(session, ino);
        return false;
    }
    keep(session, ino, mode, reply);
    return true;
}

// A file that has a name here is nobody's alone in another directory.
void ReadGrants::answer_listing(LiveSession& session,
                                const wire::ReadDirT& op,
                                wire::MetaReplyT* reply) {
    const InodeId directory{op.ino};
    const bool is_prefetch = op.prefetch && !op.write;
    if (is_prefetch && (directories_.is_covered(session.id, directory) ||
                        directories_.is_reserved(session.id, directory) ||
                        !clients_.readers.grant(session.id, directory, leader_.loop.now()))) {
        *reply = {};  // N16
        return;
    }
    const bool covered = !keep_uncovered(session, directory, S_IFDIR, reply);
    for (const auto& entry : reply->entries) {
        const InodeId ino{entry->ino};
        if (clients_.leases.written_by_other(session.id, ino)) entry->attr.reset();
        if (is_prefetch && directories_.is_reserved(session.id, ino)) entry->attr.reset();
        if (!entry->attr) continue;
        if (!covered || S_ISDIR(entry->attr->mode)) keep(session, ino, entry->attr->mode, reply);
    }
    if (op.write) directories_.find_alone(session, reply);
}

void ReadGrants::keep_answer(const wire::QueryT& query, wire::MetaReplyT* reply) {
    LiveSession* session = clients_.sessions.active(SessionId{query.session});
    if (!session) return;
    const bool found = reply->errc == 0;
    if (const auto* op = query.op.AsLookup()) {
        if (found || reply->errc == static_cast<uint16_t>(Errc::noent)) {
            keep_uncovered(*session, InodeId{op->parent}, S_IFDIR, reply);
        }
        if (found && reply->attr) {
            keep_uncovered(*session, InodeId{reply->attr->ino}, reply->attr->mode, reply);
        }
    } else if (const auto* get = query.op.AsGetAttr()) {
        const InodeId ino{get->ino}, permissions = wire::permission_lease_of(ino);
        if (found && keep_uncovered(*session, ino, reply->attr->mode, reply) &&
            reply->kept.empty() && S_ISDIR(reply->attr->mode) && reply->attr->nlink > 0 &&
            clients_.leases.held(session->id, ino) != Lease::write &&
            clients_.readers.grant(session->id, permissions, leader_.loop.now()))
            reply->kept.push_back(permissions.value);
    } else if (const auto* list = query.op.AsReadDir(); list && found && reply->attr) {
        answer_listing(*session, *list, reply);
    } else if (query.op.AsReadSorted()) {
        collapse_covered(directories_, session->id, reply);
        for (const auto& entry : reply->entries) {
            if (clients_.leases.written_by_other(session->id, InodeId{entry->ino}))
                entry->attr.reset();
        }
    }
    reply->read_lease_limit = static_cast<uint32_t>(clients_.readers.limit(session->id));
    if (!reply->kept.empty()) reply->grant_number = ++session->grants;
}

// A name log can change a directory's permissions, but not its snapshots.
void ReadGrants::keep_view_answer(const wire::QueryT& query,
                                  const std::vector<InodeId>& directories,
                                  wire::MetaReplyT* reply) {
    LiveSession* session = clients_.sessions.active(SessionId{query.session});
    if (!session || directories.empty()) return;
    ReadLeases& readers = clients_.readers;
    std::vector<InodeId> added;
    const auto grant = [&](InodeId directory) {
        const InodeId lease = wire::permission_lease_of(directory);
        reply->kept.push_back(lease.value);
        if (!readers.has(session->id, lease)) added.push_back(lease);
        const bool is_logged = directories_.is_covered(session->id, directory) ||
                               clients_.leases.held(session->id, directory) == Lease::write;
        return (wire::is_snapshot(query.view) || !is_logged) &&
               readers.grant(session->id, lease, leader_.loop.now());
    };
    if (!std::ranges::all_of(directories, grant)) {
        reply->kept.clear();
        for (const InodeId lease : added) readers.give_back(session->id, lease);
    }
    reply->read_lease_limit = static_cast<uint32_t>(clients_.readers.limit(session->id));
    reply->grant_number = ++session->grants;
}

}  // namespace lumeofs::metad
