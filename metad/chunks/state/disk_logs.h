// SPDX-License-Identifier: Apache-2.0
// DiskLogs: how far the logs of a chunkd's disks went when metad heard of them last. A disk
// that comes with less was put back to an earlier state (an old image, a snapshot) or has lost
// the end of its log, which it cannot always tell by itself: its copies are then compared
// before they are used.
//
// The leader learns the numbers with every heartbeat; the replicated state keeps them for the next
// leader, as text, "UUID NUMBER" per disk, from the time when the node was last lost, registered,
// or ten minutes ago. Pure.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/wire/messages.h"

namespace lumeofs::metad {

using DiskLogs = std::map<std::string, uint64_t>;  // by uuid: number of the newest batch
using DiskInfos = std::vector<std::unique_ptr<wire::DiskInfoT>>;

DiskLogs parse_disk_logs(const std::string& text);
std::string format_disk_logs(const DiskLogs& logs);
// Takes over what is higher, or new.
void learn_disk_logs(DiskLogs* logs, const DiskInfos& disks);
// Disks that hold less than is known, each with the number that is known.
DiskInfos older_disks(const DiskLogs& known, const DiskInfos& disks);

}  // namespace lumeofs::metad
