// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/deleted_data.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/namespace/records/sessions.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kOrphansPerReport = 1'000;
constexpr size_t kDataHoldersNamed = 10;
constexpr size_t kHolderMountTextMax = 256;

Problem held_deleted_data(const DeletedDataHolder& holder) {
    const std::string amount =
        size_text(holder.bytes) + " in " + count_text(holder.files, "deleted file");
    Problem problem{"DELETED_DATA_HELD", "session " + holder.session.to_string(), ""};
    if (holder.is_dormant) {
        problem.title = fmt::format("{} does not respond, and holds {}", holder.name, amount);
    } else {
        problem.title = fmt::format("{} holds {}, and {}",
                                    holder.name,
                                    amount,
                                    holder.has_full_quota ? "a quota is full" : "space is short");
        problem.next.push_back({"stop the programs that have them open; on that host", "lsof +L1"});
    }
    problem.next.push_back(
        {"if the client is gone for good", "lumeofs client evict " + holder.session.to_string()});
    problem.count = holder.files;
    problem.is_routine = true;
    return problem;
}

}  // namespace

bool DeletedDataWatch::count_page() {
    StateMachine& state = leader_.state;
    const Nanos now = std::max(state.last_now_ns(), leader_.loop.wall_now());
    const auto is_full = [&](InodeId account) {
        const QuotaStatus status = state.quota_status(account, now);
        return status.level != QuotaStatus::Level::has_room && status.of_bytes;
    };
    const std::vector<InodeId> page = state.orphans(cursor_, kOrphansPerReport);
    for (const InodeId ino : page) {
        const wire::AttrT file = state.inode(ino).value_or(wire::AttrT());
        const uint64_t bytes = std::max(file.size, file.reserved_end);
        if (bytes == 0) continue;
        const bool has_full_quota = std::ranges::any_of(state.quotas_charged_with(ino), is_full);
        for (const SessionId id : state.holders_of(ino)) {
            DeletedDataHolder& holder = counting_[id];
            ++holder.files;
            holder.bytes += bytes;
            holder.has_full_quota |= has_full_quota;
        }
    }
    cursor_ = page.size() < kOrphansPerReport ? InodeId{} : page.back();
    return !cursor_;
}

std::vector<DeletedDataHolder> DeletedDataWatch::gather() {
    if (count_page()) counted_ = std::exchange(counting_, {});
    std::vector<DeletedDataHolder> holders;
    for (const auto& [id, totals] : counted_) {
        const auto row = leader_.state.session(id);
        if (!row) continue;
        const auto dormant = record::DormantSession::load(leader_.records(), id);
        DeletedDataHolder& holder = holders.emplace_back(totals);
        holder.session = id;
        holder.name = excerpt(row->host) + ":" + excerpt(row->mount, kHolderMountTextMax);
        holder.is_dormant = dormant && dormant->is_asleep();
    }
    std::ranges::stable_sort(holders, std::greater<>(), &DeletedDataHolder::bytes);
    return holders;
}

// Running programs hold unlinked files all the time, so that is a problem only when space is short.
void diagnose_deleted_data(const Facts& facts, std::vector<Problem>& found) {
    const bool is_space_short = std::ranges::any_of(facts.chunkds, &ChunkdFacts::full);
    size_t count = 0;
    for (const DeletedDataHolder& holder : facts.deleted_data) {
        if (!holder.is_dormant && !holder.has_full_quota && !is_space_short) continue;
        if (++count <= kDataHoldersNamed) found.push_back(held_deleted_data(holder));
    }
    if (count > kDataHoldersNamed)
        found.back().title += fmt::format(" (and {} more like it)", count - kDataHoldersNamed);
}

}  // namespace lumeofs::metad
