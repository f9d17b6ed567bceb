// SPDX-License-Identifier: Apache-2.0
// A slow operation names the request that it has in flight, or nothing.
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

// By operation, once they count as slow.
std::map<std::string, std::string> causes_of_waits(Outage& t) {
    t.cluster.run_for(kSlowRequest + 100 * kMillisecond);
    std::map<std::string, std::string> causes;
    for (const OpStatus& op : t.away.vfs->status().waiting) causes[op.name] = op.waits_for;
    return causes;
}

TEST_CASE_FIXTURE(Outage, "waits: a transfer that is merely slow names its chunkd") {
    const HandleId read = away.open(other.written("read", data_of_size(9'000)), 0)->handle;
    const Opened written = unsynced("written", 9'000);
    REQUIRE(away.fsync(written.handle).is_ok());
    REQUIRE(away.write(written.handle, 0, data_of_size(100)).is_ok());
    hide_chunkds();
    away.vfs->read(away.caller, read, 0, 9'000, [](const auto&) {});
    away.vfs->fsync(away.caller, written.handle, false, [](const Status&) {});
    auto causes = causes_of_waits(*this);
    INFO(causes["read"], "; ", causes["fsync"]);
    CHECK(causes["read"].find(" to send chunk ") != std::string::npos);
    CHECK(causes["fsync"].find(" to take chunk ") != std::string::npos);
}

TEST_CASE_FIXTURE(Outage, "waits: only an operation with a request to the leader blames it") {
    const Opened file = away.create("new").value();
    REQUIRE(away.write(file.handle, 0, data_of_size(9'000)).is_ok());
    hide_chunkds();
    away.vfs->rename(away.caller, kRootInode, "new", kRootInode, "data", 0, [](const Status&) {});
    CHECK(causes_of_waits(*this).at("rename") == "");  // it waits for the file's data
    partition();
    away.vfs->lookup(away.caller, kRootInode, "unknown", [](const auto&) {});
    const auto causes = causes_of_waits(*this);
    CHECK(causes.at("rename") == "");
    CHECK(causes.at("lookup").starts_with("the metadata leader"));
}

}  // namespace
}  // namespace lumeofs::client_test
