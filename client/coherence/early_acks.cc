// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/early_acks.h"

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kUnconfirmedMax = kSecond;

}  // namespace

bool EarlyAcks::Closed::is_settled() const {
    return inode->unwritten.committed() >= last_change ||
           (inode->held && inode->held->attr.nlink == 0);
}

bool EarlyAcks::has_closed_data() const {
    return !std::ranges::all_of(closed_, &Closed::is_settled);
}

void EarlyAcks::forget_committed() {
    while (!closed_.empty() && closed_.front().is_settled()) closed_.pop_front();
}

bool EarlyAcks::keeps_up() {
    forget_committed();
    const Nanos age =
        std::max(names_.log().age(), closed_.empty() ? 0 : loop_.now() - closed_.front().at);
    return meta_.responsive() && meta_.roomy() && !meta_.recorder().lacks_records() &&
           age <= kUnconfirmedMax;
}

bool EarlyAcks::may_log_names() {
    return meta_.ready() && !names_.log().replaying() && keeps_up() && allowed().names;
}

bool EarlyAcks::may_defer_data() {
    return allowed().close && keeps_up() && !flusher_.has_failed_lately();
}

bool EarlyAcks::is_new(const Inode& inode) const {
    return inode.unwritten.mark() == PendingMark::in_force &&
           names_.cache().leased_under(inode.ino);
}

bool EarlyAcks::reopen_new(const InodePtr& inode, int32_t pid) {
    const Unwritten& changes = inode->unwritten;
    if (!changes.has_ended_only_mark() || (changes.dirty() && !changes.is_all_in_log()) ||
        !inode->lease.may_write() || inode->lease.busy() || inode->lease.is_exclusive())
        return false;
    {
        // A successor that found only the entry would never clear the mark.
        const Recorder::Transaction both(meta_.recorder());
        if (!names_.log().set_pending_mark(inode->ino, true)) return false;
        inode->note_writer(pid, {});
        inode->unwritten.mark_pending();
        meta_.recorder().file_changed(inode);
    }
    flusher_.account(inode);
    return true;
}

bool EarlyAcks::close_early(const Handle& file) {
    Unwritten& changes = file.inode->unwritten;
    const bool appended =
        allowed().sole_writer && changes.has_only_appends() &&
        (file.flags & (OpenMode::kAppend | OpenMode::kTruncate)) == OpenMode::kAppend;
    if (!is_new(*file.inode) && !appended && !planted_bug("client.every_close_early")) return false;
    if (!may_defer_data()) return false;
    if (changes.has_only_mark()) return true;
    changes.closed_early();
    closed_.push_back({file.inode, file.inode->last_change(), loop_.now()});
    return true;
}

bool EarlyAcks::wait_for_closed_data(InodeId removed, const Task& then) {
    if (planted_any("client.removal_overtakes_data", "client.name_before_data")) return false;
    Inodes::Table unwritten;
    std::erase_if(closed_, [&](const Closed& file) {
        if (file.is_settled()) return true;
        const InodeId ino = file.inode->ino;
        if (ino == removed) return false;
        const bool is_in_log = flusher_.send_ahead(file.inode);
        if (is_in_log) {
            names_.log().rest_on(ino);
        } else {
            unwritten[ino] = file.inode;
        }
        return is_in_log;
    });
    if (unwritten.empty()) return false;
    flusher_.flush_each(unwritten, then);
    return true;
}

void EarlyAcks::after_log(const Task& then) {
    NameLog& log = names_.log();
    const uint64_t end = log.end();
    log.hurry(end);
    log.when_answered(end, [then](const Status&) { then(); });
}

}  // namespace lumeofs::client
