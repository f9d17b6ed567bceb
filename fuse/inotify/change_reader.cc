// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/change_reader.h"

#include <algorithm>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kRecordAwaited = kSecond;
constexpr Nanos kReadPause = 100 * kMillisecond;
constexpr Nanos kRefusalPause = kSecond;

}  // namespace

ChangeReader::ChangeReader(
    Loop& loop, client::MetaClient& meta, ReplayBarrier& barrier, InodeId root, Task arrived)
    : loop_(loop),
      meta_(meta),
      barrier_(barrier),
      root_(root),
      arrived_(std::move(arrived)),
      own_sessions_{barrier.saved().session},
      timer_(loop) {
    read();
}

void ChangeReader::end() {
    lifetime_.end();
    timer_.stop();
}

void ChangeReader::read() {
    Connector* link = meta_.leader_link();
    if (link == nullptr) return read_later(Status(Errc::unavailable));
    own_sessions_.insert(meta_.session());
    wire::ReadChangesT request;
    request.below = root_.value;
    request.from_end = !barrier_.saved().has_cursor;
    request.generation = barrier_.saved().generation;
    request.after = barrier_.saved().after;
    request.wait_ms = failing_since_ ? 0 : static_cast<uint32_t>(kRecordAwaited / kMillisecond);
    wire::QueryT query;
    query.session = meta_.session();
    query.caller = client::to_wire(client::Caller());
    query.op.Set(request);
    const auto answered = [this](const RpcReply& reply) {
        client::MetaAnswer answer = client::to_answer(reply);
        if (!answer.status.is_ok()) return read_later(answer.status);
        if (!answer.reply.change_page) return read_later(Status(Errc::protocol));
        take(*answer.reply.change_page);
    };
    link->call(static_cast<uint16_t>(Method::query),
               wire::encode<wire::Query>(query),
               {},
               kRecordAwaited + kRpcTimeout,
               lifetime_.guard(answered));
}

void ChangeReader::read_later(const Status& failure) {
    if (!failing_since_) failing_since_ = loop_.now();
    const bool is_refusal = failure.code() == Errc::perm || failure.code() == Errc::protocol;
    if (std::exchange(last_failure_, failure.code()) != failure.code() && is_refusal)
        LFS_LOG(error, "inotify: the change log cannot be read: {}", failure.to_string());
    timer_.start(is_refusal ? kRefusalPause : kReadPause, [this] { read(); });
}

void ChangeReader::take(wire::ChangePageT& page) {
    // Programs have been watching while the end of the log could not be found.
    if (!barrier_.saved().has_cursor && failing_since_) {
        records_.push_back(std::make_unique<wire::ChangeRecordT>());
        records_.back()->number = page.after;
        records_.back()->time_ns = meta_.cluster_now();
    }
    failing_since_.reset();
    last_failure_ = Errc::ok;
    if (!std::exchange(is_log_off_, page.is_off) && page.is_off)
        LFS_LOG(warn, "inotify: the change log is off; start it with `lumeofs changes keep 1h`");
    own_sessions_.insert(meta_.session());
    for (auto& record : page.records) {
        if (record->session == 0 || !own_sessions_.contains(record->session))
            records_.push_back(std::move(record));
    }
    generation_ = page.generation;
    page_end_ = page.after;
    is_last_page_ = page.at_end;
    records_.empty() ? finish_page() : arrived_();
}

void ChangeReader::finish_page() {
    barrier_.note_cursor(generation_, page_end_, meta_.session());
    has_reached_end_ |= is_last_page_;
    is_log_off_ ? timer_.start(kReadPause, [this] { read(); }) : read();
}

const wire::ChangeRecordT* ChangeReader::next() const {
    return records_.empty() ? nullptr : records_.front().get();
}

void ChangeReader::pass() {
    barrier_.note_cursor(generation_, records_.front()->number, meta_.session());
    records_.pop_front();
    if (records_.empty()) finish_page();
}

Nanos ChangeReader::lag() const {
    if (failing_since_) return loop_.now() - *failing_since_;
    return next() ? std::max<Nanos>(meta_.cluster_now() - next()->time_ns, 0) : 0;
}

}  // namespace lumeofs::fusefs
