// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/upkeep.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

std::optional<Mute> Mute::load(const Records& records,
                               NodeId node,
                               std::string_view code,
                               Nanos wall_now) {
    const DirectiveRow* row = find_row(records, Kind::mute, node, code);
    if (row == nullptr || row->until <= wall_now) return std::nullopt;
    return Mute{node, row->word, row->until};
}

std::vector<Mute> Mute::load_all(const Records& records) {
    std::vector<Mute> found;
    for (const DirectiveRow& row : rows_of(records, Kind::mute))
        found.push_back({row.node, row.word, row.until});
    return found;
}

RecordChange Mute::save() const {
    return RecordChange({.kind = Kind::mute, .node = node, .word = code, .until = until});
}

std::optional<Rebalance> Rebalance::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::rebalance);
    if (row == nullptr) return std::nullopt;
    return Rebalance{row->until, row->amount, row->since};
}

RecordChange Rebalance::save() const {
    return RecordChange({.kind = Kind::rebalance, .until = finished_at, .amount = chunks_moved});
}

constexpr NodeId kReplicaPassRow{1};

std::string ReplicaPass::goal_of(uint32_t usual, uint32_t floor) {
    return std::to_string(usual) + " " + std::to_string(floor);
}

std::optional<ReplicaPass> ReplicaPass::load(const Records& records) {
    for (const DirectiveRow& row : rows_of(records, Kind::rebalance)) {
        if (row.node == kReplicaPassRow) return ReplicaPass{row.word, ChunkId{row.amount}};
    }
    return std::nullopt;
}

RecordChange ReplicaPass::save() const {
    return RecordChange(
        {.kind = Kind::rebalance, .node = kReplicaPassRow, .word = goal, .amount = position.value});
}

RepairSpeed RepairSpeed::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::speed);
    if (row == nullptr) return {};
    return {static_cast<uint8_t>(row->amount)};
}

RecordChange RepairSpeed::save() const {
    return RecordChange({.kind = Kind::speed, .amount = speed});
}

std::optional<TrashTime> TrashTime::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::trash_clock);
    if (row == nullptr) return std::nullopt;
    return TrashTime{static_cast<Nanos>(row->amount)};
}

RecordChange TrashTime::save() const {
    return RecordChange({.kind = Kind::trash_clock, .amount = static_cast<uint64_t>(time)});
}

ClockOffset ClockOffset::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::trash_clock, kNode);
    return {row == nullptr ? 0 : static_cast<Nanos>(row->amount)};
}

std::optional<RecordChange> erase_one_ended_before(const Records& records, Nanos wall) {
    for (const DirectiveRow& row : all_rows(records)) {
        // Other kinds have a duration in `until`.
        if (row.kind != Kind::maintenance && row.kind != Kind::mute && row.kind != Kind::rebalance)
            continue;
        if (row.until != 0 && row.until < wall) return RecordChange(row).as_erasure();
    }
    return std::nullopt;
}

}  // namespace lumeofs::metad::record
