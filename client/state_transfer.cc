// SPDX-License-Identifier: Apache-2.0
#include "client/state_transfer.h"

#include <map>
#include <set>
#include <utility>

#include "client/inode/admission.h"
#include "client/mount.h"
#include "client/rpc/convert.h"
#include "client/saved_locks.h"
#include "client/saved_losses.h"
#include "common/base/log.h"

namespace lumeofs::client {
namespace {

// More numbers than a successor uses before it fails.
constexpr uint64_t kNumbersSkipped = uint64_t{1} << 24;

void save_lock(InodeId ino, const Lock& lock, bool lost, wire::SavedClientT* state) {
    (wire::append(state->locks) = saved_lock(ino, lock)).lost = lost;
}

HandlePtr restored_handle(const wire::SavedHandleT& saved) {
    auto file = std::make_shared<Handle>();
    file->id = saved.id;
    file->ino = InodeId{saved.ino};
    file->flags = saved.flags;
    file->opener = saved.opener;
    file->cached = saved.cached;
    if (saved.has_author) file->author = Author{saved.author_group, saved.author_uid};
    file->writer = (saved.flags & OpenMode::kAccess) != 0;
    if (saved.directory) file->listing.emplace().end_cookie = saved.end_cookie;
    return file;
}

}  // namespace

// --- the old client

wire::SavedClientT StateTransfer::save() {
    wire::SavedClientT state;
    mount_.kernel().forget_acls();
    mount_.meta_.save(&state);
    state.session->lock_serial = mount_.locks.last_serial();
    state.session->write_number = mount_.chunks_.last_write_number();
    state.root = mount_.names.root().value;
    state.last_handle = mount_.inodes_.last_handle();
    save_handles(&state);
    for (const InodeId ino : mount_.locks.in_use()) {
        for (const Lock& lock : mount_.locks.held(ino).all()) save_lock(ino, lock, false, &state);
    }
    for (const auto& [ino, lock] : mount_.lost_locks.all()) save_lock(ino, lock, true, &state);
    mount_.meta_.views.visit([&state](InodeId number, const Seen& seen, int64_t lookups) {
        wire::SavedViewT& saved = wire::append(state.views);
        saved.number = number.value;
        saved.view = seen.view;
        saved.ino = seen.ino.value;
        saved.via = seen.via.value;
        saved.lookups = lookups;
    });
    for (const auto& [ino, version] : mount_.inodes_.page_versions().all())
        state.pages.emplace_back(ino.value, version.rewrites, version.size);
    for (const auto& [ino, inode] : mount_.inodes_.all()) {
        const std::optional<PageVersion> version = inode->page_version();
        if (version) state.pages.emplace_back(ino.value, version->rewrites, version->size);
    }
    save_losses(mount_.losses(), &state);
    return state;
}

void StateTransfer::save_handles(wire::SavedClientT* state) const {
    for (const auto& [id, file] : mount_.inodes_.handles()) {
        if ((file->flags & OpenMode::kInternal) != 0) continue;
        wire::SavedHandleT& saved = wire::append(state->handles);
        saved.id = id;
        saved.ino = file->ino.value;
        saved.flags = file->flags;
        saved.opener = file->opener;
        saved.cached = file->cached;
        saved.directory = file->is_dir();
        if (file->is_dir()) {
            saved.end_cookie = file->listing->end_cookie;
            continue;
        }
        const Inode& inode = *file->inode;
        saved.lost = inode.is_lost();
        saved.has_pages = !saved.lost && mount_.pages.are_passed_on(inode);
        saved.has_stores = saved.has_pages && inode.pages.has_stores();
        saved.has_author = file->author.has_value();
        saved.author_group = file->author.value_or(Author()).group;
        saved.author_uid = file->author.value_or(Author()).uid;
        saved.attr = std::make_unique<wire::AttrT>();
        put_attr(inode.shown(), saved.attr.get());
    }
}

void StateTransfer::take_back() {
    mount_.locks.skip_serials_to(mount_.locks.last_serial() + kNumbersSkipped);
    mount_.meta_.attach_again(kNumbersSkipped);
}

// --- the new client

void StateTransfer::resume(const wire::SavedClientT& state) {
    session_ = state.session ? state.session->number : 0;
    mount_.meta_.restore(state);
    for (const auto& saved : state.views) {
        const Seen seen{saved->view, InodeId{saved->ino}, InodeId{saved->via}};
        mount_.meta_.views.restore(InodeId{saved->number}, seen, saved->lookups);
    }
    for (const wire::SavedPages& pages : state.pages)
        mount_.inodes_.page_versions().set(InodeId{pages.ino()}, {pages.rewrites(), pages.size()});
    mount_.names.set_root(InodeId{state.root});
    restore_losses(state, &mount_.losses());
    mount_.inodes_.skip_handles_to(state.last_handle);
    if (state.session) mount_.chunks_.skip_writes_to(state.session->write_number);
    mount_.connect();
    restore_locks(state);
    restore_handles(state);
    for (const auto& [ino, inode] : Inodes::Table(mount_.inodes_.all())) {
        if (session_ == 0) {
            reopen(inode, state.alive_at_ns);
        } else {
            inode->opens.session_inherited();
            if (state.session->has_crashed) continue_after_crash(inode);
            if (inode->lease.has_yielded()) mount_.advance(inode);
        }
    }
}

void StateTransfer::restore_locks(const wire::SavedClientT& state) {
    if (state.session) mount_.locks.skip_serials_to(state.session->lock_serial);
    for (const auto& saved : state.locks) {
        const InodeId ino{saved->ino};
        if (saved->lost) {
            mount_.lost_locks.add(ino, restored_lock(*saved));
        } else {
            mount_.inodes_.obtain(ino);
            mount_.locks.restore(ino, restored_lock(*saved));
        }
    }
}

void StateTransfer::restore_handles(const wire::SavedClientT& state) {
    Inodes& inodes = mount_.inodes_;
    // All of them first: they show which processes opened a locked file without sharing its lock.
    for (const auto& saved : state.handles) inodes.restore_handle(restored_handle(*saved));
    // A process that has lost a lock must not go on through a mapping (client/ops/lock_fence.h).
    std::set<uint64_t> fenced;
    for (const auto& saved : state.handles) {
        const bool writes = (saved->flags & OpenMode::kAccess) != 0;
        if (session_ == 0 && writes && !mount_.lost_locks.check(saved->opener).is_ok())
            fenced.insert(saved->ino);
    }
    // The next holder of that lock expects such a loss, and must be able to sync its repair.
    for (const uint64_t ino : fenced) mount_.losses().forget_sync_error(InodeId{ino});
    std::map<InodeId, InodePtr> lost;
    for (const auto& saved : state.handles) {
        const HandlePtr file = inodes.handle(saved->id);
        if (file->is_dir()) continue;
        if (file->is_view()) {
            restore_view_file(file);
            continue;
        }
        const bool is_lost = saved->lost || fenced.contains(saved->ino);
        if (is_lost && !lost.contains(file->ino)) lost[file->ino] = inodes.unlisted(file->ino);
        file->inode = is_lost ? lost.at(file->ino) : inodes.obtain(file->ino);
        Inode& inode = *file->inode;
        if (is_lost) inode.lease.file_lost();
        if (saved->has_stores) inode.pages.stores_inherited();
        inode.opens.handle_opened(file->kind());
        if (saved->attr) inode.last_attr = to_attr(*saved->attr);
        if (saved->has_pages) mount_.pages.inherit(file->inode);
        // Its program may have synced it (A7).
        if (file->writer) mount_.acks_.synced().add(file->ino);
    }
    if (session_ != 0 && !state.session->has_crashed) return;
    for (const auto& [ino, inode] : lost) {
        LFS_LOG(error, "inode {} may have lost data or a lock: its handles fail", ino.to_string());
        mount_.pages.drop_inherited(inode);
    }
}

// The leader does not know of these opens, so both kinds of successor repeat them.
void StateTransfer::restore_view_file(const HandlePtr& file) {
    file->inode = mount_.inodes_.unlisted(file->ino);
    file->awaiting_reopen.emplace();
    ++*views_reopening_;
    const auto opened =
        [&inodes = mount_.inodes_, file, left = views_reopening_](const Result<Opened>& again) {
            --*left;
            if (again) {
                file->inode = inodes.handle(again->handle)->inode;
                inodes.close_handle(again->handle);
            } else {
                file->inode->lease.file_lost();
            }
            const auto reads = std::exchange(file->awaiting_reopen, std::nullopt);
            for (const Task& read : *reads) read();
        };
    mount_.view_files.open({}, file->ino, 0, opened);
}

// Without a write lease in the journal, a dirty page counts only if the file still has the data
// version that the ledger has for its pages.
void StateTransfer::continue_after_crash(const InodePtr& inode) {
    if (inode->last_attr.mode != 0) inode->pages.served_unleased(inode->last_attr.data_version);
    mount_.pages.drop_inherited(inode);
    mount_.known_names_.getattr({}, inode->ino, [inode](const MetaAnswer& answer) {
        if (answer.reply.attr && !inode->held) inode->learn_unleased(to_attr(*answer.reply.attr));
    });
}

// The kernel may have dirty pages, which would overwrite what others have written since. So the
// first operation under the write lease checks for that, and none runs before the file is open.
void StateTransfer::reopen(const InodePtr& inode, Nanos alive_at) {
    const auto lose = unless_lost(inode, [&leases = mount_.leases_, inode](const char* how) {
        LFS_LOG(error,
                "inode {} was {} during the restart: its handles fail",
                inode->ino.to_string(),
                how);
        leases.abandon(inode->ino);
    });
    // A mapping keeps its handle, and its pages are written back before that is released.
    const auto may_have_old_pages =
        [&inodes = mount_.inodes_, inode, last = mount_.inodes_.last_handle()] {
            const auto is_inherited = [&](const auto& entry) {
                return entry.first <= last && entry.second->inode == inode;
            };
            return inode->pages.has_stores() || std::ranges::any_of(inodes.handles(), is_inherited);
        };
    // The ledger gives attributes only to a file with pages. The ctime also covers the others,
    // but a clock that is ahead hides a change from it.
    const auto check = [=, paged = inode->last_attr](const Status&, const Task& end) {
        const Attr& now = inode->held->attr;
        const bool has_other_data = paged.mode != 0 && now.data_version != paged.data_version;
        if ((has_other_data || now.ctime_ns > alive_at) && may_have_old_pages())
            lose("changed by another client");
        end();
    };
    inode->lease.reopen_began();
    if (inode->opens.has_mappers())
        mount_.leases_.need_alone(
            inode, [lose](const Status&) { lose("lost"); }, check);
    mount_.pages.drop_inherited(inode);
    mount_.files.reopen(inode, [inode, lose](const Status& opened) {
        inode->lease.reopen_ended();
        if (!opened.is_ok()) lose("lost");
    });
}

std::optional<Status> StateTransfer::outcome() const {
    const MetaClient& meta = mount_.meta_;
    if (session_ != 0 && meta.session() != session_) {
        const std::string why = meta.refusal();
        return Status(Errc::no_session, why.empty() ? "the cluster has refused the session" : why);
    }
    if (!meta.ready() || *views_reopening_ > 0) return std::nullopt;
    return Status();
}

}  // namespace lumeofs::client
