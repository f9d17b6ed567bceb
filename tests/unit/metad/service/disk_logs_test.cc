// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/disk_logs.h"

#include <doctest/doctest.h>

using namespace lumeofs;
using namespace lumeofs::metad;

namespace {

DiskInfos disks(const std::vector<std::pair<std::string, uint64_t>>& logs, bool failed = false) {
    DiskInfos infos;
    for (const auto& [uuid, log] : logs) {
        infos.push_back(std::make_unique<wire::DiskInfoT>());
        infos.back()->uuid = uuid;
        infos.back()->log = log;
        infos.back()->failed = failed;
    }
    return infos;
}

}  // namespace

TEST_CASE("a disk that comes with less than it had is older") {
    DiskLogs known;
    CHECK(older_disks(known, disks({{"a", 5}, {"b", 0}})).empty());
    learn_disk_logs(&known, disks({{"a", 5}, {"b", 7}}));
    learn_disk_logs(&known, disks({{"a", 4}}));  // a late message
    CHECK(older_disks(known, disks({{"a", 5}, {"b", 8}, {"c", 0}})).empty());
    const DiskInfos older = older_disks(known, disks({{"a", 4}, {"b", 7}}));
    REQUIRE(older.size() == 1);
    CHECK(older[0]->uuid == "a");
    CHECK(older[0]->log == 5);
    // One that failed holds nothing, and tells nothing.
    CHECK(older_disks(known, disks({{"a", 0}}, true)).empty());
}

TEST_CASE("the numbers go through the replicated state") {
    DiskLogs known;
    CHECK(parse_disk_logs(format_disk_logs(known)).empty());
    learn_disk_logs(&known, disks({{"00ff", 5}, {"b1", UINT64_MAX}}));
    CHECK(parse_disk_logs(format_disk_logs(known)) == known);
}
