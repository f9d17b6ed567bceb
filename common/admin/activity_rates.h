// SPDX-License-Identifier: Apache-2.0
// Activity rows as the rates of `lumeofs top --by`, from one mount or added up over many. Pure.
#pragma once

#include "common/admin/api.h"
#include "common/wire/activity.h"

namespace lumeofs {

inline Result<std::string> activity_kind(const ApiRequest& request) {
    LFS_ASSIGN(const std::string by, request.choice("by", {"user", "process", "file"}));
    return by.empty() ? std::string("user") : by;
}

inline const auto& activity_rows(const wire::ActivityT& report, std::string_view by) {
    return by == "user" ? report.users : by == "file" ? report.files : report.processes;
}

struct ActivityRates {
    double operations = 0, read = 0, written = 0;  // per second

    ActivityRates& add(const wire::ActivityRowT& row, Nanos interval) {
        const double seconds = static_cast<double>(std::max(interval, kMillisecond)) / kSecond;
        operations += static_cast<double>(row.operations) / seconds;
        read += static_cast<double>(row.bytes_read) / seconds;
        written += static_cast<double>(row.bytes_written) / seconds;
        return *this;
    }
    double weight() const { return wire::activity_weight(operations, read + written); }

    Json json(const wire::ActivityRowT& row, std::string_view by) const {
        Json item;
        if (by == "file") item.set("inode", row.ino);
        if (by != "file") item.set("uid", row.uid == wire::kUnknownUid ? Json() : Json(row.uid));
        if (by == "process") {
            item.set("pid", row.pid > 0 ? Json(row.pid) : Json());
            item.set("command", Json::unless_empty(row.command));
        }
        return item.merge(
            {{"ops_per_s", static_cast<uint64_t>(std::clamp(operations + 0.5, 1.0, 1e15))},
             {"read_mbps", as_mbps(read)},
             {"write_mbps", as_mbps(written)}});
    }
};

}  // namespace lumeofs
