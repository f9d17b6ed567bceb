// SPDX-License-Identifier: Apache-2.0
// Clone, and what becomes of shared chunks. Contents are judged by door_model_test.cc.
#include "common/base/inode_flags.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

wire::CloneT clone_of(uint64_t from, uint64_t to, uint64_t offset = 0) {
    wire::CloneT op;
    op.from = from;
    op.to = to;
    op.from_offset = op.to_offset = offset;
    op.length = kFileSizeLimit - offset;
    return op;
}

TEST_CASE("clone: a long file goes in bounded commands, also over another long one") {
    Cluster m;
    const uint64_t size = 700 * kChunkSize + 5;
    const uint64_t from = m.big_file(kRoot, "from", size), to = m.big_file(kRoot, "to", size - 1);
    int commands = 0;
    for (uint64_t at = 0; at < size; ++commands) {
        const auto reply = m.mutate(clone_of(from, to, at));
        REQUIRE(reply.changes > 0);
        at += reply.changes;
    }
    CHECK(commands > 2);
    CHECK(m.attr(to).size == size);
    CHECK(m.sm->totals().chunks == 701);
}

TEST_CASE("clone: a replacement is whole or marked after each command") {
    Cluster m;
    const uint64_t to = m.big_file(kRoot, "to", 3 * kChunkSize), small = m.file(kRoot, "small");
    REQUIRE(m.write_inline(small, 0, "bytes").errc == 0);
    const uint64_t huge = m.big_file(kRoot, "huge", 300 * kChunkSize + 5);
    const auto replace = [&](uint64_t from, uint64_t offset) {
        wire::CloneT op = clone_of(from, to, offset);
        op.to_offset = m.attr(to).truncate_generation;
        op.replaces = true;
        op.length = 0;
        return m.mutate(op);
    };
    CHECK_ERRC(replace(huge, 0), opnotsupp);
    wire::ApplyDirectiveT raise;
    raise.kind = wire::DirectiveKind::format;
    raise.amount = first_format_with(Feature::content_replacement);
    REQUIRE(m.command(raise).errc == 0);
    for (const uint64_t from :
         {small, huge, m.big_file(kRoot, "usual", kMiB), m.file(kRoot, "empty"), small}) {
        wire::MetaReplyT reply;
        bool was_marked = false;
        do {
            reply = replace(from, reply.changes);
            REQUIRE(reply.errc == 0);
            const bool is_marked = (m.attr(to).flags & InodeFlags::kDataPending) != 0;
            CHECK(is_marked == (reply.more && reply.changes > 0));
            CHECK(m.sm->check_invariants() == std::vector<std::string>());
            was_marked |= is_marked;
        } while (reply.more);
        CHECK(was_marked == (from == huge));
        CHECK(m.attr(to).size == m.attr(from).size);
    }
    CHECK_ERRC(replace(to, 0), inval);
    CHECK_ERRC(replace(huge, 1), inval);
    CHECK_ERRC(replace(huge, 301 * kChunkSize), inval);
    CHECK_ERRC(replace(huge, kChunkSize), stale);
    CHECK(m.data(to) == "bytes");
    m.caller.check = true;
    m.caller.uid = 5;
    CHECK_ERRC(replace(huge, 0), acces);
}

TEST_CASE("clone: of two interleaved replacements, only the later one continues") {
    Cluster m;
    wire::ApplyDirectiveT raise;
    raise.kind = wire::DirectiveKind::format;
    raise.amount = first_format_with(Feature::content_replacement);
    REQUIRE(m.command(raise).errc == 0);
    const uint64_t to = m.file(kRoot, "to");
    const auto begin = [&](const char* name) {
        wire::CloneT op = clone_of(m.big_file(kRoot, name, 300 * kChunkSize), to, 0);
        op.replaces = true;
        const wire::MetaReplyT reply = m.mutate(op);
        REQUIRE(reply.changes > 0);
        op.from_offset = reply.changes;
        op.to_offset = reply.attr->truncate_generation;
        return op;
    };
    const wire::CloneT earlier = begin("earlier"), later = begin("later");
    CHECK_ERRC(m.mutate(earlier), stale);
    CHECK(m.mutate(later).errc == 0);
}

TEST_CASE("clone: what cannot be shared is refused, and changes nothing") {
    Cluster m;
    const uint64_t from = m.big_file(kRoot, "from", kMiB), to = m.file(kRoot, "to");
    const uint64_t small = m.file(kRoot, "small"), longer = m.big_file(kRoot, "longer", 2 * kMiB);
    REQUIRE(m.write_inline(small, 0, "bytes").errc == 0);
    CHECK_ERRC(m.mutate(clone_of(from, from)), opnotsupp);
    CHECK_ERRC(m.mutate(clone_of(small, to)), opnotsupp);
    CHECK_ERRC(m.mutate(clone_of(from, longer)), opnotsupp);
    CHECK_ERRC(m.mutate(clone_of(from, to, 4096)), opnotsupp);
    CHECK_ERRC(m.mutate(clone_of(from, kRoot)), isdir);
    CHECK_ERRC(m.mutate(clone_of(12345, to)), noent);
    wire::CloneT op = clone_of(from, small);
    op.to_offset = kChunkSize;
    CHECK_ERRC(m.mutate(op), opnotsupp);
    op.to_offset = kFileSizeLimit;
    CHECK_ERRC(m.mutate(op), fbig);
    CHECK(m.data(small) == "bytes");
    m.caller.check = true;
    m.caller.uid = 5;
    CHECK_ERRC(m.mutate(clone_of(from, to)), acces);
    m.caller = {};
    wire::SetXattrT policy;
    policy.ino = to;
    policy.name = kPolicyName;
    policy.value = {'e', 'c', ':', '2', '+', '1'};
    REQUIRE(m.mutate(policy).errc == 0);
    CHECK_ERRC(m.mutate(clone_of(from, to)), opnotsupp);
    CHECK(m.mutate(clone_of(from, small)).changes == kMiB);
    CHECK_FALSE(m.attr(small).is_inline);
}

TEST_CASE("clone: a hole of the source takes the place of a tail that the clone has just cut") {
    Cluster m;
    const uint64_t size = 20 * kChunkSize + kMiB;
    const uint64_t from = m.file(kRoot, "from"), to = m.big_file(kRoot, "to", size);
    REQUIRE(m.truncate(from, size).errc == 0);
    REQUIRE(m.allocate(to, 20, 1).errc == 0);  // its writer is the grower, and dies
    wire::MakeSnapshotT snapshot;
    snapshot.dir = kRoot;
    snapshot.name = "s";
    REQUIRE(m.mutate(snapshot).errc == 0);
    REQUIRE(m.mutate(clone_of(from, to)).changes == size);
    CHECK_FALSE(m.sm->chunk_at(InodeId{to}, 20));
}

TEST_CASE("clone: a chunk outlives its first owner, and takes the commits of the next") {
    Cluster m;
    const uint64_t from = m.big_file(kRoot, "from", kMiB), to = m.file(kRoot, "to");
    m.fill(from, {0});
    wire::CloneT op = clone_of(from, to);
    op.to_offset = 2 * kChunkSize;
    REQUIRE(m.mutate(op).errc == 0);
    CHECK(m.attr(to).allocated == kMiB);
    REQUIRE(m.unlink(kRoot, "from").errc == 0);
    const ChunkRow shared = *m.sm->chunk_at(InodeId{to}, 2);
    CHECK(shared.length == kMiB);
    CHECK(m.sm->grant_for(InodeId{to}, 2, SessionId{m.as}, true)->write_limit == 0);

    // A change of members that was decided before the clone does not open it.
    wire::ApplyConfigChangesT changes;
    auto& change = *changes.changes.emplace_back(std::make_unique<wire::ConfigChangeT>());
    change.chunk = shared.id.value;
    change.epoch = shared.epoch.value;
    change.members = {11, 12};
    CHECK(m.command(changes).grants.at(0)->state == wire::ChunkState::sealed);

    const auto opened = m.allocate(to, 2, 1);
    CHECK(opened.grants.at(0)->chunk == shared.id.value);
    CHECK(opened.grants.at(0)->marks.back().truncate_to() == kMiB);
    m.fill(to, {2});
    CHECK(m.attr(to).allocated == kChunkSize);
}

}  // namespace
}  // namespace lumeofs::metad
