// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/rollback.h"

#include <algorithm>
#include <array>

#include "common/admin/json.h"
#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

// In the order of Rollback::State.
constexpr std::array kStateNames{"none", "running", "done", "incomplete", "failed", "cancelled"};

// Ascending by serial number.
std::vector<const DirectiveRow*> rollback_rows(const Records& records) {
    std::vector<const DirectiveRow*> rows;
    for (const DirectiveRow& row : rows_of(records, Kind::snapshot_schedule)) {
        if (!row.node) rows.push_back(&row);
    }
    std::ranges::stable_sort(rows, {}, &DirectiveRow::amount);
    return rows;
}

std::string rollback_word(const Rollback& rollback) {
    Json json = {{"state", rollback.state_name()},
                 {"id", rollback.id},
                 {"dir", rollback.dir.value},
                 {"target", rollback.target_snapshot}};
    if (rollback.saved_snapshot != 0) json.set("saved", rollback.saved_snapshot);
    if (rollback.counts)
        json.set("changes", rollback.counts->changes).set("skipped", rollback.counts->skipped);
    if (rollback.state == Rollback::State::failed) json.set("why", rollback.why);
    if (rollback.state == Rollback::State::cancelled) json.set("why", Json());
    return json.compact();
}

Rollback parse_rollback(const DirectiveRow& row) {
    const Json json = Json::parse(row.word);
    Rollback rollback{.serial = row.amount,
                      .id = json["id"].number(),
                      .dir = InodeId{json["dir"].number()},
                      .target_snapshot = json["target"].number(),
                      .saved_snapshot = json["saved"].number(),
                      .why = json["why"].text()};
    for (size_t i = 0; i < kStateNames.size(); ++i) {
        if (json["state"].text() == kStateNames[i])
            rollback.state = static_cast<Rollback::State>(i);
    }
    if (!json["changes"].is_null())
        rollback.counts = Rollback::Counts{json["changes"].number(), json["skipped"].number()};
    return rollback;
}

}  // namespace

std::string_view Rollback::state_name() const { return kStateNames[static_cast<size_t>(state)]; }

bool Rollback::fits() const { return rollback_word(*this).size() <= DirectiveRow::kWordBytesMax; }

Rollback Rollback::load(const Records& records) {
    const std::vector<const DirectiveRow*> rows = rollback_rows(records);
    return rows.empty() ? Rollback() : parse_rollback(*rows.back());
}

RecordChange Rollback::save() const {
    return RecordChange(
        {.kind = Kind::snapshot_schedule, .word = rollback_word(*this), .amount = serial});
}

std::vector<RecordChange> Rollback::erase_superseded(const Records& records) {
    const std::vector<const DirectiveRow*> rows = rollback_rows(records);
    std::vector<RecordChange> erasures;
    for (size_t i = 0; i + 1 < rows.size(); ++i)
        erasures.push_back(RecordChange(*rows[i]).as_erasure());
    return erasures;
}

}  // namespace lumeofs::metad::record
