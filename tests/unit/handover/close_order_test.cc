// SPDX-License-Identifier: Apache-2.0
// The change log has a close before the rename or link that follows it, also across a crash.
#include "metad/service/metad_service.h"
#include "tests/unit/handover/journal_fixture.h"
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs::client_test {
namespace {

struct Deliveries : Crashing {
    explicit Deliveries(const ClientOptions& how) : Crashing(how) {
        REQUIRE(cluster.admin({"PUT", "/changes/keep", {{"keep", "1d"}}}).is_ok());
        cluster.run_for(2 * kBeat);
        top = mkdir(kRootInode, "top");
        tmp = mkdir(top, "tmp");
        inbox = mkdir(top, "inbox");
    }
    // The paths of all `closed` records.
    std::string closes() {
        sync();
        cluster.run_for(kSecond);
        CHECK(transcript.find("fails") == std::string::npos);
        std::string paths;
        for (const metad::ChangeRow& row : cluster.leading().state().read_changes({}).rows) {
            if (row.kind == wire::ChangeKind::closed) paths += row.place->path.substr(4) + " ";
        }
        return paths;
    }

    InodeId top, tmp, inbox;
};

TEST_CASE("change log: a close has the name of its time") {
    for (const ClientOptions& how : {default_mount(), deferring(true), deferring(false)}) {
        for (const uint64_t size : {0U, 100U, 200'000U}) {
            CAPTURE(size);
            Deliveries t(how);
            for (const char* name : {"a", "b"}) {
                t.save(t.tmp, name, size);
                t.rename(t.tmp, name, t.inbox, name);
            }
            t.link(t.save(t.tmp, "c", size), t.inbox, "c");
            t.link(t.save(t.tmp, "d", size), t.tmp, "second");
            t.save(t.tmp, "e", size);
            t.rename(t.top, "tmp", t.inbox, "tree");
            CHECK(t.closes() == "/tmp/a /tmp/b /tmp/c /tmp/d /tmp/e ");
        }
    }
}

TEST_CASE("change log: closes keep renames in the name log, and outlive a crash there") {
    Deliveries t(deferring(true));
    t.save(t.inbox, "first", 0);  // takes the lease
    t.save(t.tmp, "first", 0);
    const std::string before = t.closes();
    const uint64_t index = t.cluster.leading().state().change_log_end().number;
    for (const char* name : {"a", "b"}) {
        t.save(t.tmp, name, 100);
        t.rename(t.tmp, name, t.inbox, name);
    }
    CHECK(t.cluster.leading().state().change_log_end().number == index);
    SUBCASE("without a crash") {}
    SUBCASE("with one") { t.host.crash(); }
    CHECK(t.closes() == before + "/tmp/a /tmp/b ");
}

TEST_CASE("change log: in format 4 a close follows the rename, and is not lost") {
    const MountHost old({.format = 4});
    Deliveries t(deferring(true));
    for (const char* name : {"a", "b"}) {
        t.save(t.tmp, name, 100);
        t.rename(t.tmp, name, t.inbox, name);
    }
    CHECK(t.closes() == "/inbox/a /inbox/b ");
}

}  // namespace
}  // namespace lumeofs::client_test
