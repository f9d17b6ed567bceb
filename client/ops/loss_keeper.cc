// SPDX-License-Identifier: Apache-2.0
#include "client/ops/loss_keeper.h"

#include <algorithm>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/log.h"

namespace lumeofs::client {
namespace {

constexpr size_t kMarksUnderWay = 16;
constexpr size_t kMarksNamed = 10;
constexpr Nanos kMarkAgain = 10 * kSecond;

bool is_deleted(const Result<Attr>& attr) {
    return attr ? attr->nlink == 0 && (attr->flags & InodeFlags::kLinkable) == 0
                : attr.code() == Errc::noent || attr.code() == Errc::stale;
}

}  // namespace

void LossKeeper::tick() {
    Losses& losses = inodes_.losses();
    losses.forget_threads(options_.is_dying);
    std::erase_if(refusals_, [&](const auto& one) { return !losses.is_marked(one.first); });
    send_marks();
    const std::set<Author> logged = std::exchange(logged_, {});
    for (const FenceStatus& fence : losses.fences()) {
        logged_.insert(fence.author);
        if (!logged.contains(fence.author))
            LFS_LOG(error,
                    "{}; to go on, run `lumeofs sync --accept-loss` on this mount",
                    fence.text());
        if (!fence.has_lost_names && looking_for_files_.insert(fence.author).second)
            look_for_files(fence.author, fence.inodes);
    }
}

// --- marks

// A later commit of this mount would clear the mark in the cluster.
bool LossKeeper::is_settled(InodeId ino) const {
    const InodePtr inode = inodes_.find(ino);
    return !(inode && inode->unsaved()) && !inodes_.losses().has_unaware_writer(ino);
}

// The cluster has not refused the request, so an unmount must wait for the next try.
bool LossKeeper::was_interrupted(const Status& status, const Losses::Counts& before) const {
    return status.code() == Errc::conflict || status.code() == Errc::no_session ||
           (!status.is_ok() && !inodes_.losses().check_names_since(before).is_ok());
}

bool LossKeeper::send_marks() {
    std::vector<InodeId> due;
    if (sending_.empty() && inodes_.losses().marks(next_).empty()) next_ = {};
    const bool is_new_pass = !next_;
    for (const auto& [key, mark] : inodes_.losses().marks(next_)) {
        if (sending_.size() >= kMarksUnderWay) break;
        next_ = InodeId{key.ino.value + 1};
        const auto refusal = refusals_.find(key.ino);
        if (refusal != refusals_.end() && loop_.now() < refusal->second) continue;
        if (is_settled(key.ino) && sending_.insert(key.ino).second) due.push_back(key.ino);
    }
    if (sending_.empty() && !is_new_pass) return send_marks();
    for (const InodeId ino : due) {
        names_.getattr(
            {}, ino, [=, this, before = inodes_.losses().counts()](const MetaAnswer& answer) {
                was_interrupted(answer.status, before) ? end_try(ino, false)
                                                       : on_attributes(ino, answer);
            });
    }
    return !sending_.empty();
}

void LossKeeper::on_attributes(InodeId ino, const MetaAnswer& answer) {
    Losses& losses = inodes_.losses();
    const Result<Attr> attr = attr_of(answer);
    const LossEntry* mark = losses.mark_of(ino);
    const bool is_rewritten =
        attr && mark && mark->number != 0 && attr->data_version >= mark->number;
    if (is_deleted(attr) || is_rewritten) losses.rewritten(ino, is_deleted(attr));
    if (!losses.is_marked(ino) || !is_settled(ino)) return end_try(ino, false);
    if (!attr) return end_try(ino, true);
    losses.bind_mark(ino, attr->data_version + 1);

    SetAttrs attrs;
    // Setting the time clears InodeFlags::kDataPending, so a database can open its journal again.
    if ((attr->flags & InodeFlags::kDataPending) != 0 && losses.was_open_at_loss(ino))
        attrs.mtime = attr->mtime;
    wire::SetAttrT op = to_wire(ino, attrs);
    op.lost_at_version = attr->version;
    op.data_pending = losses.mark_of(ino)->has(LossEntry::kOutput);
    const Losses::Counts before = losses.counts();
    names_.change({.uid = attr->uid, .gid = attr->gid}, op, [=, this](const MetaAnswer& set) {
        if (!set.status.is_ok()) return end_try(ino, !was_interrupted(set.status, before));
        inodes_.learn(set.reply);
        const bool is_taken =
            set.reply.attr && (set.reply.attr->flags & InodeFlags::kLostData) != 0;
        // The file may have been rewritten meanwhile, and have lost that too.
        if (is_taken && inodes_.losses().check_data_since(before).is_ok())
            inodes_.losses().forget_mark(ino);
        end_try(ino, !is_taken);
    });
}

void LossKeeper::end_try(InodeId ino, bool is_refused) {
    sending_.erase(ino);
    if (is_refused) refusals_[ino] = loop_.now() + kMarkAgain;
    loop_.post(lifetime_.guard([this] { when_marks_sent([] {}); }));
}

void LossKeeper::when_marks_sent(Task done) {
    waiting_for_marks_.push_back(std::move(done));
    if (send_marks()) return;
    for (const Task& waiter : std::exchange(waiting_for_marks_, {})) waiter();
}

std::vector<InodeId> LossKeeper::marked() const {
    std::vector<InodeId> inodes;
    for (const auto& [key, mark] : inodes_.losses().marks()) {
        if (inodes.size() == kMarksNamed) break;
        inodes.push_back(key.ino);
    }
    return inodes;
}

// --- fences

// One file that still exists keeps the fence, so the others need no request.
void LossKeeper::look_for_files(const Author& author, std::vector<InodeId> files) {
    if (files.empty()) return void(looking_for_files_.erase(author));
    const InodeId ino = files.back();
    files.pop_back();
    names_.getattr({}, ino, [=, this](const MetaAnswer& answer) {
        // Errc::stale is also the answer for a file that has only left the export.
        const Result<Attr> attr = attr_of(answer);
        if (attr.code() == Errc::stale || !is_deleted(attr)) return look_for_files(author, {});
        inodes_.losses().found_missing(ino);
        look_for_files(author, files);
    });
}

}  // namespace lumeofs::client
