// SPDX-License-Identifier: Apache-2.0
// Commands and reads that wait: what shares a batch, and who gets which answer.
#include "metad/consensus/proposals.h"

#include <doctest/doctest.h>

#include <string>

namespace lumeofs::consensus {
namespace {

TEST_CASE("commands that arrive while a batch is on its way are the next one") {
    Proposals proposals(3, 1 << 20);
    std::string answers;
    const auto propose = [&](char name) {
        REQUIRE(proposals.has_room_for(Bytes(1)));
        proposals.add(Bytes(1), [&answers, name](const Result<Bytes>& reply) {
            answers += reply ? name : '-';
        });
    };
    size_t batch = 0;
    const auto append = [&] {
        proposals.append(0, [&](const raft::Proposed& event) {
            batch = event.payloads.size();
            return std::optional(raft::ProposalOutcome{Errc::ok, LogIndex{5}, batch, Term{2}});
        });
    };
    propose('a');
    propose('b');
    REQUIRE(proposals.due(0));
    append();
    CHECK(batch == 2);
    propose('c');
    CHECK_FALSE(proposals.due(0));
    CHECK_FALSE(proposals.has_room_for(Bytes(1)));
    proposals.applied(LogIndex{6}, Term{3}, {});  // another leader's entry
    proposals.applied(LogIndex{5}, Term{2}, {});
    CHECK(answers == "-a");
    CHECK(proposals.due(0));
    proposals.fail_all(Status(Errc::not_leader));
    CHECK(answers == "-a-");
}

TEST_CASE("the next batch is due when the last one is committed, before it is applied") {
    Proposals proposals(3, 1 << 20);
    int answers = 0;
    const auto count = [&](const Result<Bytes>&) { ++answers; };
    proposals.appended(LogIndex{5}, Term{2}, count);
    proposals.appended(LogIndex{6}, Term{2}, count);
    proposals.add(Bytes(1), count);
    proposals.committed(LogIndex{5});
    CHECK_FALSE(proposals.due(0));
    proposals.committed(LogIndex{6});
    CHECK(proposals.due(0));
    CHECK(answers == 0);
}

TEST_CASE("reads that arrive together ask once, and wait until their index is applied") {
    Reads reads;
    int answered = 0;
    for (int i = 0; i < 2; ++i)
        reads.add([&](const Status& status) { answered += status.is_ok(); });
    const uint64_t context = reads.ask().contexts.at(0);
    CHECK_FALSE(reads.due());
    reads.confirmed(context, LogIndex{7});
    reads.applied(LogIndex{6});
    CHECK(answered == 0);
    reads.applied(LogIndex{7});
    CHECK(answered == 2);
    CHECK(reads.empty());
}

}  // namespace
}  // namespace lumeofs::consensus
