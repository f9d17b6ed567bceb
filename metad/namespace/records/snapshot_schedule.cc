// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/snapshot_schedule.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/quantities.h"
#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

constexpr int kKeepBits = 12;
static_assert(SnapshotSchedule::kKeepMax < (1U << kKeepBits));

std::optional<SnapshotSchedule> parse_schedule(const DirectiveRow& row) {
    if (!row.node) return std::nullopt;  // a Rollback
    const Result<Nanos> every = parse_duration(row.word);
    const uint64_t keep = row.amount % (1U << kKeepBits);
    if (!every || *every <= 0 || keep == 0) return std::nullopt;
    return SnapshotSchedule{
        InodeId{row.node.value}, *every, keep, row.amount >> kKeepBits, row.until};
}

}  // namespace

std::string SnapshotSchedule::interval() const {
    for (const auto& [unit, letter] : {std::pair{kDay, 'd'}, {kHour, 'h'}, {kMinute, 'm'}}) {
        if (every % unit == 0) return fmt::format("{}{}", every / unit, letter);
    }
    return fmt::format("{}s", every / kSecond);
}

std::optional<SnapshotSchedule> SnapshotSchedule::load(const Records& records,
                                                       InodeId dir,
                                                       Nanos every) {
    const std::string word = SnapshotSchedule{dir, every}.interval();
    const DirectiveRow* row = find_row(records, Kind::snapshot_schedule, NodeId{dir.value}, word);
    return row == nullptr ? std::nullopt : parse_schedule(*row);
}

std::vector<SnapshotSchedule> SnapshotSchedule::load_all(const Records& records) {
    std::vector<SnapshotSchedule> found;
    for (const DirectiveRow& row : rows_of(records, Kind::snapshot_schedule)) {
        if (const auto schedule = parse_schedule(row)) found.push_back(*schedule);
    }
    std::ranges::sort(
        found, {}, [](const SnapshotSchedule& one) { return std::pair(one.dir, one.every); });
    return found;
}

RecordChange SnapshotSchedule::save() const {
    return RecordChange({.kind = Kind::snapshot_schedule,
                         .node = NodeId{dir.value},
                         .word = interval(),
                         .until = lock,
                         .amount = after << kKeepBits | keep});
}

}  // namespace lumeofs::metad::record
