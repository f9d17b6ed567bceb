// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/activity_counts.h"

#include "client/base/view_numbers.h"

namespace lumeofs::fusefs {
namespace {

template <typename Row>
double weight_of(uint64_t operations, const Row& row) {
    return wire::activity_weight(static_cast<double>(operations),
                                 static_cast<double>(row.bytes_read + row.bytes_written));
}

}  // namespace

void ActivityCounts::count(Table& table, uint64_t subject, const Operation& op) {
    if (table.size() == kKeysMax && !table.contains({op.uid, subject})) {
        std::vector<Table::iterator> all;
        for (auto one = table.begin(); one != table.end(); ++one) all.push_back(one);
        std::ranges::nth_element(all, all.begin() + kKeysMax / 2, {}, [](Table::iterator one) {
            return weight_of(one->second.operations, one->second.sum);
        });
        for (size_t i = 0; i < kKeysMax / 2; ++i) table.erase(all[i]);
    }
    Counted& counted = table[{op.uid, subject}];
    if (counted.operations++ == 0)
        counted.sum = {.uid = op.uid, .thread = op.thread, .process = op.process};
    counted.sum.bytes_read += op.bytes_read;
    counted.sum.bytes_written += op.bytes_written;
}

void ActivityCounts::add(const Operation& op) {
    const auto thread = static_cast<uint64_t>(std::max(op.thread, 0));
    count(users_, op.uid == wire::kUnknownUid ? thread : 0, op);
    count(threads_, thread, op);
    // The numbers of a snapshot's files mean nothing outside this mount.
    count(files_, client::ViewNumbers::is_view(InodeId{op.inode}) ? 0 : op.inode, op);
}

wire::ActivityT ActivityCounts::report(uint32_t viewer) const {
    const auto busiest = [&](const Table& table) {
        std::map<std::tuple<uint32_t, pid_t, uint64_t>, wire::ActivityRowT> merged;
        for (const auto& [key, counted] : table) {
            if (!may_watch(viewer, key.first)) continue;
            const ProcessFacts who = counted.sum.caller();
            const std::tuple subject(&table == &files_ ? 0 : who.uid,
                                     &table == &threads_ ? who.pid : 0,
                                     &table == &files_ ? key.second : 0);
            wire::ActivityRowT& row = merged[subject];
            std::tie(row.uid, row.pid, row.ino) = subject;
            if (row.pid != 0 && row.command.empty())
                row.command = who.command.substr(0, wire::kCommandBytesMax);
            row.operations += counted.operations;
            row.bytes_read += counted.sum.bytes_read;
            row.bytes_written += counted.sum.bytes_written;
        }
        std::vector<std::unique_ptr<wire::ActivityRowT>> rows;
        rows.reserve(merged.size());
        for (const auto& [subject, row] : merged)
            rows.push_back(std::make_unique<wire::ActivityRowT>(row));
        std::ranges::stable_sort(
            rows, std::greater(), [](const auto& row) { return weight_of(row->operations, *row); });
        rows.resize(std::min(rows.size(), wire::kActivityRowsMax));
        return rows;
    };
    wire::ActivityT out;
    out.users = busiest(users_);
    out.processes = busiest(threads_);
    out.files = busiest(files_);
    return out;
}

}  // namespace lumeofs::fusefs
