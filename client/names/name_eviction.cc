// SPDX-License-Identifier: Apache-2.0
#include "client/names/name_eviction.h"

#include <algorithm>
#include <utility>

#include "client/base/idle_time.h"

namespace lumeofs::client {
namespace {

constexpr size_t kLeasesPerReturn = 2048;
constexpr ptrdiff_t kSiblingsPerRecall = 256;
constexpr size_t kRecalledDirectoriesMax = 32;

}  // namespace

NameEviction::NameEviction(OwnLoop& loop,
                           MetaClient& meta,
                           MetadataBudget& budget,
                           NameCache& cache,
                           const NameLog& log,
                           KernelView& kernel,
                           NameCache::Filter is_open)
    : loop_(loop),
      meta_(meta),
      cache_(cache),
      kernel_(kernel),
      is_busy_([&cache, &log, is_open = std::move(is_open)](InodeId ino) {
          return cache.is_changing(ino) || cache.covers_views(ino) || log.position_of(ino) != 0 ||
                 is_open(ino);
      }),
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

void NameEviction::before_recall(InodeId ino) {
    if (cache_.grants().limit() == 0 || !meta_.ready()) return;
    if (std::vector<InodeId> files = cache_.leased_files_in(ino); files.size() > 1) {
        std::erase_if(recalled_, [ino](const RecalledDirectory& dir) { return dir.ino == ino; });
        if (recalled_.size() == kRecalledDirectoriesMax) recalled_.pop_back();
        return recalled_.push_front({ino, std::move(files)});
    }
    for (const RecalledDirectory& dir : recalled_) {
        if (std::ranges::binary_search(dir.files, ino) && !cache_.has(dir.ino))
            return return_siblings(ino, dir.files);
    }
}

// Inode numbers mostly ascend in the order of the listing.
void NameEviction::return_siblings(InodeId file, const std::vector<InodeId>& files) {
    const ptrdiff_t count = std::min(kSiblingsPerRecall, std::ssize(files));
    const auto first = std::min(std::ranges::lower_bound(files, file), files.end() - count);
    std::vector<uint64_t> leases;
    for (auto next = first; next != first + count; ++next) {
        const InodeId ino = *next;
        if (ino == file || !cache_.has(ino) || cache_.leased_under(ino) || is_busy_(ino) ||
            !kernel_.try_take_back(ino))
            continue;
        cache_.evict(ino);
        cache_.grants().surplus().erase(ino);
        leases.push_back(ino.value);
    }
    if (!leases.empty()) send_return(std::move(leases), [](const MetaAnswer&) {});
}

void NameEviction::tick() {
    cache_.set_time(loop_.now());
    const size_t limit = cache_.grants().limit();
    if (limit != 0 && cache_.leases() > limit - limit / 16)
        shrink_to(UINT64_MAX, limit - limit / 8);
    if (loop_.now() >= next_sweep_) {
        next_sweep_ = loop_.now() + kMinute;
        recalled_.clear();
        cache_.evict_unused(kIdleTimeMin + extra_idle_time(cache_.leases()), is_busy_);
        returns_due_ = true;
    }
    if (returning_ || !returns_due_ || !meta_.ready()) return;
    returns_due_ = !cache_.grants().surplus().empty();
    return_leases({});
}

void NameEviction::return_leases(InodeId from) {
    std::set<InodeId>& surplus = cache_.grants().surplus();
    std::vector<uint64_t> leases;
    auto next = surplus.lower_bound(from);
    while (next != surplus.end() && leases.size() < kLeasesPerReturn) {
        from = *next++;
        if (kernel_.may_have(from) || is_busy_(from)) continue;
        if (!cache_.has(from) && !ViewNumbers::is_view(from)) leases.push_back(from.value);
        surplus.erase(from);
    }
    returning_ = !leases.empty();
    if (!returning_) return;
    send_return(std::move(leases), [=, this](const MetaAnswer& answer) {
        returning_ = false;
        if (answer.status.is_ok()) return_leases(InodeId{from.value + 1});
    });
}

void NameEviction::send_return(std::vector<uint64_t> leases, const MetaDone& done) {
    wire::GiveBackT op;
    op.read_leases = std::move(leases);
    op.last_grant = cache_.grants().void_overtaken();
    const uint64_t epoch = cache_.epoch();
    meta_.session_request(std::move(op), [=, this](MetaAnswer answer) {
        if (answer.status.is_ok()) cache_.grants().receive(answer.reply, epoch);
        for (uint64_t ino : answer.reply.kept) cache_.grants().surplus().insert(InodeId{ino});
        done(std::move(answer));
    });
}

}  // namespace lumeofs::client
