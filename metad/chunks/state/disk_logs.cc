// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/disk_logs.h"

#include <algorithm>
#include <sstream>

namespace lumeofs::metad {

DiskLogs parse_disk_logs(const std::string& text) {
    DiskLogs logs;
    std::istringstream in(text);
    std::string uuid;
    uint64_t number = 0;
    while (in >> uuid >> number) logs[uuid] = number;
    return logs;
}

std::string format_disk_logs(const DiskLogs& logs) {
    std::string text;
    for (const auto& [uuid, number] : logs) text += uuid + " " + std::to_string(number) + "\n";
    return text;
}

void learn_disk_logs(DiskLogs* logs, const DiskInfos& disks) {
    for (const auto& disk : disks) {
        uint64_t& known = (*logs)[disk->uuid];
        known = std::max(known, disk->log);
    }
}

DiskInfos older_disks(const DiskLogs& known, const DiskInfos& disks) {
    DiskInfos older;
    for (const auto& disk : disks) {
        const auto it = known.find(disk->uuid);
        if (disk->failed || it == known.end() || it->second <= disk->log) continue;
        auto one = std::make_unique<wire::DiskInfoT>();
        one->uuid = disk->uuid;
        one->log = it->second;
        older.push_back(std::move(one));
    }
    return older;
}

}  // namespace lumeofs::metad
