// SPDX-License-Identifier: Apache-2.0
// The part of NameLog that replays the log after a lease was lost.
//
// The entries go to the leader one at a time as ordinary operations, with their original inode
// numbers and times. A new name that conflicts is *diverted* to the recovery directory; data and
// children follow, because they refer to the inode. Any other conflicting change carries no data,
// and is skipped.
#include <utility>

#include "client/names/name_log.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr int kDiversionsMax = 4;  // other clients may choose the same free name

// A name inside an operation.
struct NameField {
    uint64_t* parent = nullptr;
    std::string* name = nullptr;

    Location get() const { return parent ? Location{InodeId{*parent}, *name} : Location(); }
    bool replace(const Location& from, const Location& to) const {
        if (!parent || *parent != from.parent.value || *name != from.name) return false;
        *parent = to.parent.value;
        *name = to.name;
        return true;
    }
};

NameField added_name(wire::MutationOpUnion& op) {
    if (auto* make = op.AsMake()) return {&make->parent, &make->name};
    if (auto* link = op.AsLink()) return {&link->new_parent, &link->new_name};
    if (auto* rename = op.AsRename()) return {&rename->new_parent, &rename->new_name};
    return {};
}

NameField removed_name(wire::MutationOpUnion& op) {
    if (auto* unlink = op.AsUnlink()) return {&unlink->parent, &unlink->name};
    if (auto* rename = op.AsRename()) return {&rename->parent, &rename->name};
    return {};
}

}  // namespace

NameLog::Remedy NameLog::remedy_for(const Status& failure) {
    Entry& entry = entries_.front();
    wire::MutationOpUnion& op = entry.op.op;
    const Errc code = failure.code();
    if (!replay_.sent && entry.diversions == 0) {
        if (code != Errc::recall || planted_bug("client.log_not_replayed")) return Remedy::none;
        if (std::exchange(replay_.active, true)) return Remedy::resend;
        LFS_LOG(warn, "a lease was lost: replaying {} logged changes", entries_.size());
        ++replay_.count;
        replay_.events.on_stale();
        return Remedy::resend;
    }
    // A leader of release 3cbf8ef does not know replays, and asks for the lease again.
    if (code == Errc::rofs || (code == Errc::recall && entry.diversions == 0)) return Remedy::none;
    if (op.AsUnlink() && code == Errc::noent) return Remedy::skip;  // it is gone already
    if (entry.done) {
        skip_dependents();
        return Remedy::skip;
    }
    const bool source_changed =
        entry.diversions > 0 && !op.AsMake() && (code == Errc::conflict || code == Errc::noent);
    if (!added_name(op).parent || (op.AsRename() && entry.of_directory) || source_changed) {
        ++changes_lost_;
        report_conflict(failure, "it is skipped");
        return Remedy::skip;
    }
    if (entry.diversions == 0) {
        entry.origin = added_name(op).get();
        report_conflict(failure, "it goes to the recovery directory");
    }
    return ++entry.diversions <= kDiversionsMax ? Remedy::divert : Remedy::none;
}

// The file lacks the data of this write-back, so it must not get a new name (N9).
void NameLog::skip_dependents() {
    const uint64_t file = entries_.front().touched.front().first.value;
    for (Entry& later : entries_) {
        const bool names_file = later.op.op.AsRename() || later.op.op.AsLink();
        if (later.answered || !names_file || later.op.subject != file) continue;
        later.answered = true;
        later.diversions = kDiversionsMax;
        later.outcome = std::make_shared<MetaAnswer>();
        later.outcome->status = Status(Errc::conflict, "its data could not be written");
    }
}

void NameLog::report_conflict(const Status& failure, std::string_view consequence) {
    const Entry& entry = entries_.front();
    LFS_LOG(error,
            "cannot replay {} ({}): {}",
            describe(entry.op.op),
            failure.to_string(),
            consequence);
    ++losses_;
    // These requests may depend on the change.
    for (auto& [position, waiter] : waiting_) {
        waiter = [then = std::move(waiter)](const Status&) {
            then(Status(Errc::io, "an earlier directory change conflicts with another client"));
        };
    }
    replay_.events.on_conflict(entry);
}

void NameLog::divert() {
    const Entry& entry = entries_.front();
    const Caller owner{.uid = entry.op.caller->uid, .gid = entry.op.caller->gid, .recovers = true};
    replay_.events.divert(
        owner, entry.origin, [this, batch = sending_](const Result<Location>& to) {
            if (batch != sending_) return;  // the session has ended
            if (to) redirect(*to);
            end_batch(to.status());
        });
}

// Later entries follow the name until one of them removes it.
void NameLog::redirect(const Location& to) {
    wire::LoggedOpT& first = entries_.front().op;
    const Location from = added_name(first.op).get();
    if (first.op.AsRename()) first.ino = 0;  // it replaces nothing there
    for (Entry& entry : entries_) {
        if (removed_name(entry.op.op).replace(from, to)) return;
        added_name(entry.op.op).replace(from, to);
    }
}

}  // namespace lumeofs::client
