// SPDX-License-Identifier: Apache-2.0
// A file is there as long as somebody has it open, whoever unlinks or replaces it meanwhile.
#include "tests/unit/metad/service/metad_box.h"

namespace lumeofs::metad {
namespace {

template <typename Op>
auto mutate(MetadBox& box, const BoxClient& client, Op op) {
    wire::MutationT request;
    request.session = client.id;
    request.slot = 100;
    request.sequence = 1;
    request.caller = std::make_unique<wire::CallerT>();
    request.op.Set(std::move(op));
    return box.ask<wire::MetaReply>(
        client.peer, Method::mutation, wire::encode<wire::Mutation>(request));
}

wire::ReleaseT release_of(uint64_t ino) {
    wire::ReleaseT op;
    op.ino = ino;
    return op;
}

}  // namespace

TEST_CASE("a reply that shows later growth of its file takes it from the quota room") {
    MetadBox box;
    BoxClient client(box, 1);
    box.fs.as = client.id;
    const uint64_t ino = box.fs.file(kRoot, "f");
    wire::SetXattrT quota;
    quota.ino = kRoot;
    quota.name = "lumeofs.quota.bytes";
    quota.value = {'9', '0', '0'};
    REQUIRE(box.fs.mutate(quota).errc == 0);
    box.consensus.rest_of_batch = [&] { REQUIRE(box.fs.truncate(ino, 200).errc == 0); };
    wire::SetAttrT chmod;
    chmod.ino = ino;
    chmod.valid = static_cast<uint32_t>(wire::SetAttrBits::mode);
    const auto reply = box.wait<wire::MetaReply>(mutate(box, client, chmod));
    REQUIRE((reply.attr && reply.quota));
    CHECK(reply.attr->size == 200);
    CHECK(reply.quota->bytes() == 700);
}

TEST_CASE("whoever opens a file with O_CREAT while another one unlinks it has it") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    box.fs.as = a.id;
    const InodeId ino{box.fs.file(kRoot, "lock")};
    wire::MakeT make;
    make.parent = kRoot;
    make.name = "lock";
    make.mode = S_IFREG | 0644;
    make.open_flags = static_cast<uint32_t>(wire::OpenFlags::open);
    wire::UnlinkT unlink;
    unlink.parent = kRoot;
    unlink.name = "lock";
    const auto making = mutate(box, a, make);
    const auto unlinking = mutate(box, b, unlink);
    const auto made = box.wait<wire::MetaReply>(making);
    REQUIRE(made.errc == 0);
    REQUIRE(made.existed);
    REQUIRE(box.wait<wire::MetaReply>(unlinking).errc == 0);
    box.run(5 * kSecond);
    REQUIRE(box.fs.sm->inode(ino));
    CHECK(box.fs.sm->inode(ino)->nlink == 0);
    REQUIRE(a.session(release_of(ino.value)).errc == 0);
    box.run(5 * kSecond);
    CHECK(!box.fs.sm->inode(ino));
}

TEST_CASE("a replaced file that its last user closes can be opened by who has just looked it up") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    box.fs.as = a.id;
    const InodeId ino{box.fs.file(kRoot, "f")};
    REQUIRE(a.open(ino.value, false).errc == 0);
    box.fs.opened = {ino.value};
    box.fs.file(kRoot, "g");
    REQUIRE(box.fs.rename(kRoot, "g", kRoot, "f").errc == 0);
    REQUIRE(a.session(release_of(ino.value)).errc == 0);
    box.run(kSecond / 2);
    CHECK(b.open(ino.value, false).errc == 0);
    box.run(5 * kSecond);
    CHECK(box.fs.sm->inode(ino));
    REQUIRE(b.session(release_of(ino.value)).errc == 0);
    box.run(5 * kSecond);
    CHECK(!box.fs.sm->inode(ino));
}

TEST_CASE(
    "an unlinked file outlives the return of a client that has lost it, for who has it open") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    box.fs.as = a.id;
    const InodeId ino{box.fs.file(kRoot, "f")};
    box.fs.allocate(ino.value, 0, 1);
    box.fs.opened = {ino.value};
    REQUIRE(box.fs.unlink(kRoot, "f").errc == 0);
    box.consensus.lead();
    b.dial();
    wire::OpenRecordT reader;
    reader.ino = ino.value;
    reader.readers = 1;
    REQUIRE(b.attach({reader}).errc == 0);
    for (int i = 0; i < 6; ++i) {
        box.run(kSecond);
        REQUIRE(b.renew().errc == 0);
    }
    REQUIRE(b.open(ino.value, false).errc == 0);
    a.dial();
    REQUIRE(a.attach({BoxClient::written(ino.value)}).lost.size() == 1);
    CHECK(!box.fs.sm->grower(ino));  // what it had written is cut [7]
    CHECK(box.fs.sm->inode(ino));
}

}  // namespace lumeofs::metad
