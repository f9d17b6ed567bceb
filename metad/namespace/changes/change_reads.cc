// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/changes/change_reads.h"

#include <dirent.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "common/base/planted_bug.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/retention/retention_clock.h"
#include "metad/namespace/tables/overwriter_table.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kChangesPerBlock = ChangeTable::kBlockRecords;
constexpr int kChangeBlocksPerRead = 128;
constexpr size_t kChangeRowsPerRead = 2'048;
constexpr size_t kChangeBytesPerPage = 128 * 1024;

std::optional<ChangePlace> place_seen_from(InodeId root, std::optional<ChangePlace> place) {
    if (!place || root == kRootInode) return place;
    size_t end = 0;
    for (size_t i = 0; i < place->chain.size(); ++i) {
        end = place->path.find('/', end + 1);
        if (place->chain[i] != root) continue;
        place->path.erase(0, end);
        place->chain.erase(place->chain.begin(),
                           place->chain.begin() + static_cast<std::ptrdiff_t>(i + 1));
        return place;
    }
    return std::nullopt;
}

// C5. False: nothing of it is inside.
bool confine_change(InodeId root, ChangeRow& row) {
    if (row.ino == root && row.kind == wire::ChangeKind::attributes) {
        row.place = ChangePlace();
        return true;
    }
    row.place = place_seen_from(root, std::move(row.place));
    row.old_place = place_seen_from(root, std::move(row.old_place));
    if (row.is_exchange && !row.place) {
        std::swap(row.place, row.old_place);
        std::swap(row.ino, row.replaced);
        std::swap(row.type, row.replaced_type);
    }
    row.is_exchange &= row.old_place.has_value();
    if (!row.place) row.replaced = {}, row.replaced_type = 0;
    return row.place || row.old_place;
}

bool is_path_within(std::string_view path, std::string_view top) {
    return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
}

// A gap in a subtree concerns the directories above it. The readers of a path also hear of one that
// is above their own.
bool selects_gap(const ChangeQuery& query, ChangeRow& row) {
    const std::optional<ChangePlace> place = std::move(row.place);
    row = {row.number, row.time};
    if (!place) return true;
    const auto is_above = [&place](InodeId top) {
        return !top || top == kRootInode || std::ranges::count(place->chain, top) != 0;
    };
    return is_above(query.root) && is_above(query.below) &&
           (query.root != kRootInode || is_path_within(place->path, query.path) ||
            is_path_within(query.path, place->path));
}

bool selects_change(const ChangeQuery& query, ChangeRow& row) {
    if (row.kind == wire::ChangeKind::gap) return selects_gap(query, row);
    if ((query.uid && row.author.uid != query.uid) || !confine_change(query.root, row) ||
        (query.below && query.below != query.root && !confine_change(query.below, row)))
        return false;
    const bool moves_tree = row.kind == wire::ChangeKind::renamed &&
                            (row.type == DT_DIR || row.replaced_type == DT_DIR);
    const auto concerns = [&](const std::optional<ChangePlace>& place) {
        return place && (is_path_within(place->path, query.path) ||
                         (moves_tree && is_path_within(query.path, place->path)));
    };
    return concerns(row.place) || concerns(row.old_place);
}

// The number after which all records are at least as new as `since`. Times never fall.
uint64_t last_change_before(Tables& t, Nanos since) {
    ChangeTable& log = t.change_log;
    uint64_t low = log.head().dropped, high = log.head().last;
    while (low < high) {
        const uint64_t middle = low + (high - low + 1) / 2;
        const std::optional<ChangeRow> row = log.first_from(middle);
        row&& corrected_change_time(t, *row) < since ? low = middle : high = middle - 1;
    }
    return low;
}

// Collects the selected records with numbers in [first, last], from one of the two ends.
class ChangeScan {
public:
    ChangeScan(ChangeTable& log, const ChangeQuery& query, ChangePage& page)
        : log_(log), query_(query), page_(page) {
        if (const InodeId top = query.below ? query.below : query.root; top != kRootInode) {
            keys_ = ChangeTable::keys_below(top);
        } else if (!query.path.empty()) {
            keys_ = ChangeTable::keys_at(query.path);
        }
    }

    void run(uint64_t first, uint64_t last) {
        first_ = first, last_ = last;
        for (int blocks = 0; first_ <= last_ && blocks < kChangeBlocksPerRead && !is_full();
             ++blocks)
            read_block(next_block());
        page_.is_at_end = first_ > last_;
        page_.next.number = query_.backwards ? last_ + 1 : std::min(first_ - 1, last);
    }

private:
    bool is_full() const {
        return page_.rows.size() >= query_.limit || bytes_ >= kChangeBytesPerPage ||
               rows_read_ >= kChangeRowsPerRead;
    }

    ChangeTable::Block next_block() {
        const uint64_t open = log_.head().last / kChangesPerBlock;
        const uint64_t from = (query_.backwards ? last_ : first_) / kChangesPerBlock;
        if (!keys_.empty() && from < open) {
            const auto found = log_.find_block(keys_, from, query_.backwards);
            if (found || query_.backwards) return found.value_or(ChangeTable::Block());
            return {open, UINT64_MAX};
        }
        // A busy file leaves many blocks empty.
        const auto next = query_.backwards ? std::nullopt : log_.first_from(first_);
        return {next ? next->number / kChangesPerBlock : from, UINT64_MAX};
    }

    void read_block(const ChangeTable::Block& block) {
        const uint64_t base = block.number * kChangesPerBlock;
        std::vector<ChangeRow> rows;
        for (uint64_t bits = block.records; bits != 0;) {  // each run of set bits
            const auto start = static_cast<uint64_t>(std::countr_zero(bits));
            const auto end = start + static_cast<uint64_t>(std::countr_one(bits >> start));
            bits = end == kChangesPerBlock ? 0 : bits >> end << end;
            for (ChangeRow& row :
                 log_.range(std::max(first_, base + start), std::min(last_, base + end - 1)))
                rows.push_back(std::move(row));
        }
        if (query_.backwards) std::ranges::reverse(rows);
        for (ChangeRow& row : rows) {
            if (is_full()) return;
            pass(row.number, row.number);
            ++rows_read_;
            if (!selects_change(query_, row)) continue;
            for (const auto* place : {&row.place, &row.old_place})
                bytes_ += *place ? (*place)->path.size() : 0;
            page_.rows.push_back(std::move(row));
        }
        pass(std::max<uint64_t>(base, 1), base + kChangesPerBlock - 1);
    }

    void pass(uint64_t from, uint64_t to) { query_.backwards ? last_ = from - 1 : first_ = to + 1; }

    ChangeTable& log_;
    const ChangeQuery& query_;
    ChangePage& page_;
    std::vector<uint64_t> keys_;  // none: every record is read
    uint64_t first_ = 0, last_ = 0;
    size_t rows_read_ = 0, bytes_ = 0;
};

}  // namespace

bool ChangeReads::logs_changes() { return is_logging_changes(tables()); }

record::ChangeRetention ChangeReads::change_retention() {
    return metad::change_retention(tables());
}

const ChangeLogHead& ChangeReads::change_log_head() const { return tables().change_log.head(); }

std::optional<Nanos> ChangeReads::oldest_change_time() {
    const ChangeLogHead& head = change_log_head();
    const auto row =
        head.bytes == 0 ? std::nullopt : tables().change_log.first_from(head.dropped + 1);
    return row ? std::optional(row->time) : std::nullopt;
}

ChangeCursor ChangeReads::change_log_end() const {
    return {tables().state.cluster.generation, change_log_head().last};
}

ChangePage ChangeReads::read_changes(const ChangeQuery& query) {
    ChangeTable& log = tables().change_log;
    const ChangeLogHead& head = log.head();
    ChangePage page{{}, change_log_end()};
    uint64_t after = query.since > 0 ? last_change_before(tables(), query.since) : head.dropped;
    if (query.backwards) {
        const uint64_t before =
            query.after ? std::max<uint64_t>(query.after->number, 1) : UINT64_MAX;
        ChangeScan(log, query, page).run(after + 1, std::min(head.last, before - 1));
        return page;
    }
    // C3. The gap is a record in the place of those that are missing.
    bool has_missed = query.since > 0 && query.since <= head.dropped_time;
    if (query.after) {
        const bool is_known =
            query.after->generation == page.next.generation && query.after->number <= head.last;
        has_missed = !is_known || (query.after->number < head.dropped &&
                                   !planted_bug("ns.expired_cursor_without_gap"));
        after = std::max(after, is_known ? query.after->number : head.restored);
    }
    if (has_missed) {
        const Nanos time = after == head.dropped ? head.dropped_time : 0;
        page.rows.push_back({after, time != 0 ? time : tables().state.now_ns});
    }
    ChangeScan(log, query, page).run(after + 1, head.last);
    return page;
}

std::optional<std::vector<std::string>> ChangeReads::paths_of(InodeId ino, InodeId root) {
    InodePlaces names = change_places_of(tables(), ino);
    if (!names.is_complete) return std::nullopt;
    std::vector<std::string> paths;
    for (ChangePlace& place : names.places) {
        if (auto seen = place_seen_from(root, std::move(place)))
            paths.push_back(std::move(seen->path));
    }
    return paths;
}

std::optional<ChangeAuthor> ChangeReads::trash_author(uint64_t entry) {
    return tables().change_log.trash_author(entry);
}

std::vector<InodeId> ChangeReads::overwritten_files(InodeId after, uint32_t limit) {
    return OverwriterTable(tables().late).files(after, limit);
}

}  // namespace lumeofs::metad
