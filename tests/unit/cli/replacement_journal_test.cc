// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/replacement_journal.h"

#include <doctest/doctest.h>

namespace lumeofs::cli {
namespace {

using Step = ReplacementStep;
using Steps = std::vector<Step>;

ReplacementJournal journal_of_full_host() {
    ReplacementJournal journal;
    journal.host = "10.0.0.3";
    journal.typed_host = "master-3";
    journal.metad = ReplacementJournal::Metad::voter;
    journal.has_chunkd = true;
    return journal;
}

}  // namespace

TEST_CASE("a replacement retires the old host last, unless it has taken its address") {
    ReplacementJournal journal = journal_of_full_host();
    CHECK(journal.pending_steps() == Steps{Step::join_chunkd, Step::join_metad, Step::retire});
    journal.has_same_address = true;
    CHECK(journal.pending_steps() == Steps{Step::retire, Step::join_chunkd, Step::join_metad});
}

TEST_CASE("a replacement locks a stolen host out first, also when it continues") {
    ReplacementJournal journal = journal_of_full_host();
    journal.done = {Step::join_chunkd};
    journal.is_stolen = true;
    CHECK(journal.pending_steps() == Steps{Step::lock_out, Step::join_metad, Step::retire});
}

TEST_CASE("a replacement continues after each step with exactly the remaining ones") {
    ReplacementJournal journal = journal_of_full_host();
    journal.metad = ReplacementJournal::Metad::learner;
    journal.hosts_volumes = journal.serves_https = journal.is_stolen = true;
    journal.zone = "rack 1";
    journal.data_dirs = {"/a,b/chunks", "/disk2/lumeofs"};
    journal.token_id = "7";
    Steps left = {Step::lock_out,
                  Step::install_certificate,
                  Step::join_chunkd,
                  Step::join_metad,
                  Step::host_volumes,
                  Step::retire,
                  Step::revoke_token};
    for (; !left.empty(); left.erase(left.begin())) {
        const Result<ReplacementJournal> read = ReplacementJournal::parse(journal.text());
        REQUIRE(read.is_ok());
        CHECK(read->text() == journal.text());
        CHECK(read->pending_steps() == left);
        journal.done.insert(left.front());
    }
    CHECK(journal.pending_steps().empty());
}

TEST_CASE("a replacement that release 0.4.0 began continues") {
    const Result<ReplacementJournal> read = ReplacementJournal::parse(R"({
        "typed": "master-3", "host": "10.0.0.3", "metad": true, "learner": false,
        "hosts_volumes": false, "chunkd": true, "old_disks": "/disk1,/disk2", "zone": "rack 1",
        "https": false, "same_address": false, "token": "12", "stolen": true, "locked_out": true,
        "certificate_installed": true})");
    REQUIRE(read.is_ok());
    CHECK(read->pending_steps() ==
          Steps{Step::join_chunkd, Step::join_metad, Step::retire, Step::revoke_token});
    CHECK(read->data_dirs == std::vector<std::string>{"/disk1/lumeofs", "/disk2/lumeofs"});
    CHECK(read->zone == "rack 1");
    CHECK(read->token_id == "12");
    CHECK(read->is_stolen);
}

TEST_CASE("a damaged journal of a replacement is refused") {
    for (const char* text : {"", "[]", R"({"host": "10.0.0.3")", R"({"host": "10.0.0.3"})"})
        CHECK(ReplacementJournal::parse(text).code() == Errc::corrupt);
}

}  // namespace lumeofs::cli
