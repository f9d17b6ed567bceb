// SPDX-License-Identifier: Apache-2.0
#include "client/names/name_eviction.h"

#include <algorithm>
#include <utility>

#include "client/base/idle_time.h"

namespace lumeofs::client {
namespace {

constexpr size_t kLeasesPerReturn = 2048;
constexpr size_t kIgnoredReturnsMax = 128 * 1024;   // half of what release 0.2.0 grants
constexpr size_t kUnstatedLeaseLimit = 128 * 1024;  // the other half

}  // namespace

NameEviction::NameEviction(OwnLoop& loop,
                           MetaClient& meta,
                           MetadataBudget& budget,
                           NameCache& cache,
                           const NameLog& log,
                           KernelView& kernel,
                           Events events)
    : loop_(loop),
      meta_(meta),
      cache_(cache),
      kernel_(kernel),
      is_busy_([&cache, &log, is_open = std::move(events.is_open)](InodeId ino) {
          return cache.is_changing(ino) || log.position_of(ino) != 0 || is_open(ino);
      }),
      gave_all_back_(std::move(events.gave_all_back)),
      account_(budget,
               [this](uint64_t bytes) {
                   shrink_to(cache_.bytes() - std::min(bytes, cache_.bytes()), SIZE_MAX);
               }),
      next_sweep_(loop.now() + kMinute) {
    cache_.set_time(loop_.now());
    cache_.on_resize([this](uint64_t bytes) { account_.set(bytes); });
}

void NameEviction::shrink_to(uint64_t most_bytes, size_t most_leases) {
    cache_.shrink_to(most_bytes, most_leases, is_busy_);
    returns_due_ = true;
}

void NameEviction::tick() {
    cache_.set_time(loop_.now());
    const size_t stated = cache_.grants().limit();
    const size_t limit = stated != 0 ? stated : kUnstatedLeaseLimit;
    if (cache_.leases() > limit - limit / 16) shrink_to(UINT64_MAX, limit - limit / 8);
    if (loop_.now() >= next_sweep_) {
        next_sweep_ = loop_.now() + kMinute;
        cache_.evict_unused(kIdleTimeMin + extra_idle_time(cache_.leases()), is_busy_);
        returns_due_ = true;
    }
    if (returning_ || !returns_due_ || !meta_.ready()) return;
    returns_due_ = !cache_.grants().surplus().empty();
    ignored_returns_ > kIgnoredReturnsMax ? return_all() : return_leases({});
}

void NameEviction::return_leases(InodeId from) {
    std::set<InodeId>& surplus = cache_.grants().surplus();
    wire::GiveBackT op;
    auto next = surplus.lower_bound(from);
    while (next != surplus.end() && op.read_leases.size() < kLeasesPerReturn) {
        from = *next++;
        if (kernel_.may_have(from) || is_busy_(from)) continue;
        if (!cache_.has(from)) op.read_leases.push_back(from.value);
        surplus.erase(from);
    }
    const size_t count = op.read_leases.size();
    returning_ = count > 0;
    if (!returning_) return;
    op.last_grant = cache_.grants().void_overtaken();
    const uint64_t epoch = cache_.epoch();
    meta_.session_request(std::move(op), [=, this](const MetaAnswer& answer) {
        returning_ = false;
        if (!answer.status.is_ok()) return;
        ignored_returns_ = answer.reply.grant_number == 0 ? ignored_returns_ + count : 0;
        cache_.grants().receive(answer.reply, epoch);
        for (uint64_t ino : answer.reply.kept) cache_.grants().surplus().insert(InodeId{ino});
        return_leases(InodeId{from.value + 1});
    });
}

// A leader of release 0.2.0 takes back only all leases, including those that it grants meanwhile.
void NameEviction::return_all() {
    returning_ = true;
    ignored_returns_ = 0;
    cache_.clear();
    cache_.grants().set_closed(true);
    kernel_.forget_acls();
    loop_.at(kernel_.until_all(), [this] {
        meta_.session_request(wire::GiveBackReadT{}, [this](const MetaAnswer&) {
            returning_ = false;
            cache_.clear();
            cache_.grants().set_closed(false);
            gave_all_back_();
        });
    });
}

}  // namespace lumeofs::client
