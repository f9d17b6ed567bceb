// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/retention/retention_clock.h"

#include <algorithm>

#include "metad/namespace/tables/owner.h"

namespace lumeofs::metad {
namespace {

constexpr auto kClockRow = wire::DirectiveKind::trash_clock;
constexpr const char* kMarkWord = "changes";
constexpr uint32_t kQuotasMovedAtOnce = 1'024;

void save_clock_offset(Tables& t, Nanos offset) {
    t.directives.save({.kind = kClockRow,
                       .node = record::ClockOffset::kNode,
                       .since = t.state.now_ns,
                       .amount = static_cast<uint64_t>(offset)});
    t.state.nodes_version = t.state.applied;
}

std::vector<DirectiveRow> change_marks(Tables& t) {
    std::vector<DirectiveRow> marks = t.directives.of_kind(kClockRow);
    std::erase_if(marks, [](const DirectiveRow& row) { return row.word != kMarkWord; });
    return marks;
}

// A block is dropped by the times of its records, so a step must end it.
void mark_changes(Tables& t, Nanos offset, Nanos retention_time) {
    const ChangeLogHead& head = t.change_log.head();
    bool has_unmarked = head.bytes != 0;
    for (const DirectiveRow& mark : change_marks(t)) {
        if (mark.node.value == head.last) has_unmarked = false;
        if (mark.node.value <= head.dropped) t.directives.remove(kClockRow, mark.node, kMarkWord);
    }
    if (!has_unmarked) return;
    while ((head.last + 1) % ChangeTable::kBlockRecords != 0) t.change_log.next_number();
    t.directives.save({kClockRow, NodeId{head.last}, kMarkWord, retention_time, offset, 0});
}

// `step_for` gets the time at which each began.
template <typename StepFor>
void move_deadlines(Tables& t, const StepFor& step_for) {
    using Kind = wire::DirectiveKind;
    for (const Kind kind : {Kind::maintenance, Kind::mute, Kind::dormant}) {
        for (DirectiveRow row : t.directives.of_kind(kind)) {
            row.until = moved_time(row.until, step_for(row.since));
            t.directives.save(row);
        }
    }
    for (InodeId after = kBeforeOwners;;) {
        const std::vector<RuleRow> page = t.rules.page_of_quotas(after, kQuotasMovedAtOnce);
        if (page.empty()) return;
        for (const RuleRow& before : page) {
            RuleRow rule = before;
            for (Nanos* since : {&rule.bytes.since, &rule.inodes.since}) {
                if (*since != 0) *since = std::max<Nanos>(moved_time(*since, step_for(*since)), 1);
            }
            if (rule != before) t.rules.save(rule);
        }
        after = page.back().ino;
    }
}

}  // namespace

// Every removal asks. The table caches the amount of a kind's first row, and a mark has none.
Nanos clock_offset(Tables& t) {
    if (!t.format().has(Feature::clock_corrections)) return 0;
    return static_cast<Nanos>(t.directives.amount(kClockRow));
}

void set_retention_time(Tables& t, Nanos time) {
    time = std::clamp<Nanos>(time, 0, kLatestTime);
    const Nanos before = clock_offset(t), step = moved_time(t.state.now_ns - time, -before);
    // The leader repeats the record until it is applied.
    if (std::abs(step) < kSecond) return;
    mark_changes(t, before, time);
    move_deadlines(t, [step](Nanos) { return step; });
    save_clock_offset(t, t.state.now_ns - time);
}

// A deadline keeps its full length from now on, so this is safe under a clock that is behind.
void start_retention_clock(Tables& t) {
    const Nanos now = t.state.now_ns;
    const auto lagging = static_cast<Nanos>(t.directives.amount(kClockRow, {}));
    const Nanos time = lagging > 0 ? std::min(lagging, now) : now;
    t.directives.remove(kClockRow, {});
    for (DirectiveRow lock : t.directives.of_kind(wire::DirectiveKind::snapshot_lock)) {
        if (lock.since <= time) continue;
        lock.amount -= std::min(lock.amount, static_cast<uint64_t>(lock.since - time));
        t.directives.save(lock);
    }
    t.late.change("UPDATE trash SET until=until-(entry-?1) WHERE entry>?1", time);
    mark_changes(t, 0, time);
    move_deadlines(t, [now](Nanos since) { return std::min<Nanos>(now - since, 0); });
    if (time != now) save_clock_offset(t, now - time);
}

Nanos change_expiry(Tables& t, uint64_t number, Nanos expired_retention_time) {
    for (const DirectiveRow& mark : change_marks(t)) {
        if (number > mark.node.value) continue;
        return mark.since <= expired_retention_time
                   ? INT64_MAX
                   : moved_time(expired_retention_time, mark.until);
    }
    return moved_time(expired_retention_time, clock_offset(t));
}

// Under a right clock the offset only grows, by downtime. One that breaks this order was wrong.
Nanos corrected_change_time(Tables& t, const ChangeRow& row) {
    const Nanos present = clock_offset(t);
    Nanos right = INT64_MIN;
    for (const DirectiveRow& mark : change_marks(t)) {
        right = std::min(std::max(right, mark.until), present);
        if (row.number <= mark.node.value)
            return moved_time(moved_time(row.time, -mark.until), right);
    }
    return row.time;
}

}  // namespace lumeofs::metad
