// SPDX-License-Identifier: Apache-2.0
// The change log has a close before the rename or link at the leader that follows it.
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

TEST_CASE("change log: a close has the name of its time, in both formats") {
    bool is_private = false;
    SUBCASE("from a shared directory") {}
    SUBCASE("from a private one") { is_private = true; }
    for (const uint32_t format : {4U, 5U}) {
        for (const uint64_t size : {0U, 100U, 200'000U}) {
            CAPTURE(format);
            CAPTURE(size);
            const MountHost host({.format = format});
            Deliveries t(default_mount());
            t.sync();
            t.other.list(t.inbox);
            if (!is_private) t.other.list(t.tmp);
            for (const char* name : {"a", "b"}) {
                t.save(t.tmp, name, size);
                t.rename(t.tmp, name, t.inbox, name);
            }
            t.link(t.save(t.tmp, "c", size), t.inbox, "c");
            t.save(t.tmp, "d", size);
            t.rename(t.top, "tmp", t.inbox, "tree");
            CHECK(t.closes() == "/tmp/a /tmp/b /tmp/c /tmp/d ");
        }
    }
}

TEST_CASE("change log: a rename from memory waits for no close") {
    Deliveries t(deferring(true));
    t.save(t.inbox, "first", 0);  // takes the lease
    t.save(t.tmp, "first", 0);
    const std::string before = t.closes();
    const uint64_t index = t.cluster.leading().state().change_log_end().number;
    t.save(t.tmp, "a", 200'000);
    t.rename(t.tmp, "a", t.inbox, "a");
    CHECK(t.cluster.leading().state().change_log_end().number == index);
    CHECK(t.closes() == before + "/inbox/a ");
}

}  // namespace
}  // namespace lumeofs::client_test
