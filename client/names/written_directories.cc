// SPDX-License-Identifier: Apache-2.0
#include "client/names/written_directories.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

// Others wait for a holder that stands still. So none is kept for long without use.
constexpr Nanos kKeptUnused = 5 * kSecond;
constexpr Nanos kKeptAmongMany = 250 * kMillisecond;
constexpr size_t kMany = 16 * 1024;
constexpr Nanos kNewFor = kMinute;
constexpr Nanos kAskAgain = kSecond;
// The first change recalls the readers that caused a refusal, so a busy writer retries once early.
constexpr uint32_t kChangesUntilRetry = 8;
constexpr Nanos kKeptAgainstReaders = 100 * kMillisecond;
constexpr uint32_t kSurveyBytes = 64 * 1024;  // some 280 names
constexpr uint32_t kSurveyPagesMax = 256;

bool has_shared_files(const wire::MetaReplyT& page) {
    const auto files = std::ranges::count_if(page.entries, [](const auto& entry) {
        return entry->attr && !S_ISDIR(entry->attr->mode) && entry->attr->nlink == 1;
    });
    return files > std::ssize(page.alone) - std::ranges::count(page.alone, page.attr->ino);
}

}  // namespace

bool WrittenDirectories::wants_any() const {
    return options_.deferred().sole_writer || planted_bug("client.shared_directory_logged");
}

void WrittenDirectories::created(InodeId dir) {
    directories_[dir].new_until = loop_.now() + kNewFor;
}

void WrittenDirectories::keep(InodeId dir) {
    const auto found = directories_.find(dir);
    if (found != directories_.end() && !wants_any()) found->second.used = loop_.now();
}

// A job returns to the upper directories of its tree, and their privacy cannot be regained.
void WrittenDirectories::keep_ancestors(const Directory& directory) {
    for (auto up = directories_.find(directory.parent);
         up != directories_.end() && up->second.used < directory.used;
         up = directories_.find(up->second.parent))
        up->second.used = directory.used;
}

bool WrittenDirectories::take(InodeId dir, Task then, bool recall_readers) {
    const auto known = directories_.find(dir);
    const bool may_be_private =
        known != directories_.end() &&
        (known->second.state == State::held || loop_.now() < known->second.new_until);
    if (!may_be_private && !wants_any()) return false;
    Directory& directory = directories_[dir];
    if (directory.state > State::held) return false;
    if (recall_readers && !directory.recalls_readers) directory.refused_until = 0;
    if (loop_.now() < directory.refused_until && ++directory.changes_refused != kChangesUntilRetry)
        return false;
    directory.waiting.push_back(std::move(then));
    if (directory.asking) return true;
    directory.cookie = directory.pages = 0;
    directory.recalls_readers = recall_readers;
    directory.is_partial = false;
    survey(dir, directory);
    return true;
}

void WrittenDirectories::use(InodeId dir) {
    Directory& directory = directories_.at(dir);
    directory.used = loop_.now();
    if (!directory.surveyed && !directory.asking) survey(dir, directory);
}

void WrittenDirectories::survey(InodeId dir, Directory& directory) {
    directory.asking = true;
    directory.void_grant = false;
    wire::ReadDirT op;
    op.ino = dir.value;
    op.cookie = directory.cookie;
    op.max_bytes = kSurveyBytes;
    op.plus = op.write = true;
    op.recall_readers = directory.recalls_readers;
    op.scope = wants_any() ? wire::LeaseScope::any_directory : wire::LeaseScope::only_private;
    const uint64_t epoch = names_.cache().epoch(), lost = sessions_lost_;
    meta_.query({}, op, [=, this, first = directory.pages == 0](const MetaAnswer& answer) {
        if (lost == sessions_lost_) on_page(dir, answer, epoch, first);
    });
}

void WrittenDirectories::on_page(InodeId dir,
                                 const MetaAnswer& answer,
                                 uint64_t epoch,
                                 bool first) {
    Directory& directory = directories_.at(dir);
    const wire::MetaReplyT& page = answer.reply;
    directory.asking = false;
    directory.used = loop_.now();
    const bool granted = answer.status.is_ok() && page.lease == wire::LeaseMode::write &&
                         !directory.void_grant && directory.state <= State::held;
    directory.new_until = 0;
    if (granted) directory.state = State::held;
    if (granted && names_.cache().learn_survey(page, epoch, dir, first)) {
        directory.refused_until = 0;
        directory.changes_refused = 0;
        directory.quotas = quota_scope_of(page);
        directory.is_partial |= has_shared_files(page);
        logs_acls_ = page.logs_acls;
        names_.keep_listing(answer, directory.cookie);
        directory.surveyed = page.at_end || ++directory.pages == kSurveyPagesMax;
        if (!page.entries.empty()) directory.cookie = page.entries.back()->cookie;
    } else {
        names_.cache().stop_writing(dir);
        directory.refused_until = loop_.now() + kAskAgain;
    }
    const std::vector<Task> waiting = std::exchange(directory.waiting, {});
    for (const Task& then : waiting) then();
}

void WrittenDirectories::made(InodeId dir, InodeId parent) {
    Directory& directory = directories_[dir];
    directory.nesting = directories_.at(parent).nesting + 1;
    directory.quotas = directories_.at(parent).quotas;
    if (!wants_any()) {
        directory.parent = parent;
        directory.top = directories_.at(parent).top ? directories_.at(parent).top : parent;
    }
    directory.state = State::held;
    directory.used = loop_.now();
    directory.surveyed = true;
}

void WrittenDirectories::removed(InodeId dir) { close(dir, true); }

// --- giving back

void WrittenDirectories::on_recall(const wire::RecallT& recall) {
    const InodeId dir{recall.ino};
    const Directory& directory = directories_[dir];
    const bool busy = directory.state == State::held && names_.cache().is_written(dir) &&
                      loop_.now() - directory.used < kKeptAgainstReaders;
    if (recall.kind != wire::RecallKind::flush || !busy || !wants_any()) return give_back(dir);
    // The reader's kernel must hear of a rename or removal, which only the leader can announce.
    names_.cache().show_elsewhere(dir);
    wire::RecallAckT ack;
    ack.ino = recall.ino;
    ack.recall = recall.number;
    NameLog& log = names_.log();
    const uint64_t position = planted_bug("client.log_not_flushed") ? 0 : log.position_of(dir);
    log.when_answered(position, [this, ack, lost = sessions_lost_](const Status&) {
        if (lost == sessions_lost_) meta_.tell(ack);
    });
    log.hurry(position);
    log.keep_short();
}

// Also one that we do not know of: the answer with its grant may have been lost.
void WrittenDirectories::give_back(InodeId dir) {
    if (directories_[dir].state <= State::held) close(dir, false);
    names_.log().hurry(names_.log().position_of(dir));
}

void WrittenDirectories::give_back_if_partial(InodeId dir) {
    const Directory& directory = directories_.at(dir);
    if (directory.is_partial && !directory.recalls_readers) give_back(dir);
}

// The leader ends the lease of a directory that is removed by itself.
void WrittenDirectories::close(InodeId dir, bool removed) {
    Directory& closing = directories_.at(dir);
    closing.void_grant = true;
    closing.state = closing.state == State::held ? State::closing : State::leaving;
    names_.cache().stop_writing(dir);
    const auto answered = [=, this, lost = sessions_lost_](const Status& status) {
        if (lost != sessions_lost_) return;
        const bool gone = removed && status.is_ok();
        directories_.at(dir).state = gone ? State::none : State::leaving;
        if (gone) return;
        if (to_give_back_.empty()) loop_.post([this] { send_give_backs(); });
        to_give_back_.push_back(dir);
    };
    names_.log().when_answered(names_.log().position_of(dir), answered);
}

void WrittenDirectories::send_give_backs() {
    const std::vector<InodeId> dirs = std::exchange(to_give_back_, {});
    if (dirs.empty()) return;
    wire::GiveBackT op;
    for (InodeId dir : dirs) op.others.push_back(dir.value);
    meta_.session_request(std::move(op), [=, this, lost = sessions_lost_](const MetaAnswer&) {
        if (lost != sessions_lost_) return;
        for (InodeId dir : dirs) directories_.at(dir).state = State::none;
    });
}

void WrittenDirectories::give_all_back() {
    for (const auto& [dir, directory] : directories_) {
        if (directory.state == State::held) give_back(dir);
    }
}

bool WrittenDirectories::holds_any() const {
    return std::ranges::any_of(directories_,
                               [](const auto& one) { return one.second.state == State::held; });
}

void WrittenDirectories::tick() {
    const Nanos now = loop_.now();
    std::erase_if(directories_, [now](const auto& entry) {
        const Directory& one = entry.second;
        return one.state == State::none && !one.asking &&
               now >= std::max(one.refused_until, one.new_until);
    });
    size_t held = 0;
    for (const auto& [dir, directory] : directories_) {
        if (directory.state != State::held) continue;
        ++held;
        keep_ancestors(directory);
    }
    const Nanos kept = held > kMany ? kKeptAmongMany : kKeptUnused;
    for (const auto& [dir, directory] : directories_) {
        if (directory.state != State::held || now - directory.used <= kept) continue;
        // rsync creates directories long before it fills them.
        const auto top = directories_.find(directory.top);
        const bool is_tree_busy = top != directories_.end() && now - top->second.used <= kept;
        if (!is_tree_busy || held > kMany || now - directory.used > kNewFor) give_back(dir);
    }
}

// One that is leaving may be another session's by now.
bool WrittenDirectories::is_leased(InodeId dir) const {
    const auto found = directories_.find(dir);
    return found != directories_.end() &&
           (found->second.state == State::held || found->second.state == State::closing);
}

void WrittenDirectories::declare(std::vector<wire::OpenRecordT>* records) const {
    for (const auto& [dir, directory] : directories_) {
        if (!is_leased(dir)) continue;
        wire::OpenRecordT& record = records->emplace_back();
        record.ino = dir.value;
        record.lease = wire::LeaseMode::write;
    }
}

// The leader refuses what the log still has for it.
void WrittenDirectories::on_lost(InodeId dir) {
    const auto found = directories_.find(dir);
    if (found == directories_.end() || found->second.state != State::closing) return;
    found->second.state = State::leaving;
    names_.log().on_lease_lost(dir);
}

void WrittenDirectories::on_session_lost() {
    ++sessions_lost_;
    to_give_back_.clear();
    for (auto& [dir, directory] : std::exchange(directories_, {})) {
        for (Task& then : directory.waiting) loop_.post(std::move(then));
    }
}

}  // namespace lumeofs::client
