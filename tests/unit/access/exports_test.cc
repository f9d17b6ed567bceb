// SPDX-License-Identifier: Apache-2.0
// I27, against a client that names what it was never shown.
#include <sys/stat.h>

#include "common/base/inode_flags.h"
#include "common/wire/id_map.h"
#include "common/wire/views.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::wire {
namespace {

using client_test::about, client_test::errc_of, client_test::Intruder, client_test::Locked,
    client_test::pattern, client_test::TestClient, client_test::with;

// /in and /out are alike, and open to all: a file "file", a directory "sub", a snapshot "then".
struct TwoTrees {
    struct Tree {
        InodeId top, file, sub;
    };
    Tree tree(const std::string& name) {
        const InodeId top = made_directory(*owner, kRootInode, name, 0777);
        const Tree made{
            top, made_file(*owner, top, "file", 0666), made_directory(*owner, top, "sub", 0777)};
        REQUIRE(c.order({"POST", "/snapshots", {{"path", "/" + name}, {"name", "then"}}}).is_ok());
        return made;
    }

    Locked c;
    std::unique_ptr<TestClient> owner = c.mount(c.token({{"name", "owner"}, {"root", true}}));
    Tree in = tree("in"), out = tree("out");
};

using Attempts = std::map<std::string, std::function<MetaReplyT(Intruder&)>>;

template <typename Op>
Op named(InodeId parent, const char* name) {
    return with<Op>([=](Op& op) { op.parent = parent.value, op.name = name; });
}
template <typename Op>
Op of_snapshot(InodeId dir, const char* name) {
    return with<Op>([=](Op& op) { op.dir = dir.value, op.name = name; });
}
MakeT making(InodeId parent, uint32_t mode = S_IFREG | 0644) {
    MakeT make = named<MakeT>(parent, "new");
    make.mode = mode;
    return make;
}
RenameT moving(InodeId from, InodeId to) {
    RenameT rename = named<RenameT>(from, "file");
    rename.new_parent = to.value, rename.new_name = "moved";
    return rename;
}
LinkT linking(InodeId ino, InodeId to) {
    return with<LinkT>(
        [=](auto& op) { op.ino = ino.value, op.new_parent = to.value, op.new_name = "l"; });
}
SetAttrT setting(InodeId ino, SetAttrBits what, uint32_t value) {
    SetAttrT set = about<SetAttrT>(ino);
    set.valid = static_cast<uint32_t>(what);
    set.mode = set.uid = set.gid = value;
    return set;
}
OpenT opening(InodeId ino, OpenFlags flags) {
    return with<OpenT>(
        [=](auto& op) { op.ino = ino.value, op.flags = static_cast<uint32_t>(flags); });
}
AcquireLeaseT leasing(InodeId ino, LeaseMode mode) {
    return with<AcquireLeaseT>([=](auto& op) { op.ino = ino.value, op.mode = mode; });
}

Attempts questions(const TwoTrees::Tree& t) {
    const auto ask = [](auto op) { return [op](Intruder& i) { return i.ask(op); }; };
    const auto tell = [](auto op) { return [op](Intruder& i) { return i.tell(op); }; };
    return {
        {"lookup", ask(named<LookupT>(t.top, "file"))},
        {"getattr", ask(about<GetAttrT>(t.file))},
        {"readdir", ask(about<ReadDirT>(t.top))},
        {"listxattr", ask(about<ListXattrT>(t.file))},
        {"statfs", ask(about<StatFsT>(t.top))},
        {"layout", ask(about<GetLayoutT>(t.file))},
        {"snapshots", [t](Intruder& i) { return i.ask(about<ReadDirT>(t.top), kSnapshotsView); }},
        {"open", tell(opening(t.file, OpenFlags::open))},
        {"lease", tell(leasing(t.file, LeaseMode::read))}};
}

Attempts changes(const TwoTrees::Tree& t) {
    const auto change = [](auto op) { return [op](Intruder& i) { return i.change(op); }; };
    const auto tell = [](auto op) { return [op](Intruder& i) { return i.tell(op); }; };
    auto nameless = making(t.top);
    nameless.nameless = true;
    auto rmdir = named<UnlinkT>(t.top, "sub");
    rmdir.directory = true;
    return {{"make", change(making(t.top))},
            {"tmpfile", change(nameless)},
            {"link", change(linking(t.file, t.top))},
            {"unlink", change(named<UnlinkT>(t.top, "file"))},
            {"rmdir", change(rmdir)},
            {"rename", change(moving(t.top, t.sub))},
            {"chmod", change(setting(t.file, SetAttrBits::mode, 0))},
            {"truncate", change(setting(t.file, SetAttrBits::size, 0))},
            {"setxattr", change(about<SetXattrT>(t.file))},
            {"removexattr", change(about<RemoveXattrT>(t.file))},
            {"inline", change(about<WriteInlineT>(t.file))},
            {"allocate", change(about<AllocateT>(t.file))},
            {"commit", change(about<CommitWriteT>(t.file))},
            {"punch", change(about<PunchChunksT>(t.file))},
            {"touch", change(with<TouchT>([&](auto& op) {
                 op.inodes = {{t.file.value, 0, 1}};
             }))},
            {"snapshot", change(of_snapshot<MakeSnapshotT>(t.top, "now"))},
            {"remove snapshot", change(of_snapshot<RemoveSnapshotT>(t.top, "then"))},
            {"rename snapshot", change(of_snapshot<RenameSnapshotT>(t.top, "then"))},
            {"open to write", tell(opening(t.file, OpenFlags::open | OpenFlags::write))},
            {"lease to write", tell(leasing(t.file, LeaseMode::write))}};
}

void expect(Intruder& intruder, const Attempts& attempts, Errc expected) {
    for (const auto& attempt : attempts) {
        INFO(attempt.first);
        const MetaReplyT reply = attempt.second(intruder);
        CHECK(errc_of(reply) == expected);
        if (expected != Errc::ok)
            CHECK((!reply.attr && reply.data.empty() && reply.entries.empty()));
    }
}

TEST_CASE_FIXTURE(TwoTrees, "an inode outside of the export is as if it had never been there") {
    Intruder i(c, c.token({{"name", "i"}, {"export", "/in"}, {"root", true}}));
    REQUIRE(i.enter() == Errc::ok);
    expect(i, questions(in), Errc::ok);
    expect(i, questions(out), Errc::stale);
    expect(i, changes(out), Errc::stale);
    CHECK(errc_of(i.ask(about<GetAttrT>(kRootInode))) == Errc::stale);
    CHECK(errc_of(i.ask(named<LookupT>(in.top, ".."))) == Errc::stale);
    CHECK(errc_of(i.ask(about<ReadLinkT>(out.file))) == Errc::stale);
    CHECK(errc_of(i.ask(about<GetXattrT>(out.file))) == Errc::stale);
    CHECK(errc_of(i.ask(about<GetPathT>(in.file))) == Errc::stale);
    CHECK(errc_of(i.tell(about<LocksT>(out.file))) == Errc::stale);
    CHECK(errc_of(i.tell(about<SharePagesT>(out.file))) != Errc::ok);
    CHECK(errc_of(i.change(moving(in.top, out.top))) == Errc::stale);
    CHECK(errc_of(i.change(moving(out.top, in.top))) == Errc::stale);
    CHECK(errc_of(i.change(linking(in.file, out.top))) == Errc::stale);
    CHECK(errc_of(i.change(linking(out.file, in.top))) == Errc::stale);
    for (const auto& [from, to] : {std::pair(in.file, out.file), {out.file, in.file}}) {
        CloneT clone;
        clone.from = from.value, clone.to = to.value, clone.length = 1;
        CHECK(errc_of(i.change(clone)) == Errc::stale);
    }
    CHECK(errc_of(i.change(RestoreT())) == Errc::stale);
    CHECK(errc_of(i.change(PurgeT())) == Errc::stale);
    CHECK(errc_of(i.ask(about<ReadDirT>(InodeId{Control::kTrash}), kControlView)) == Errc::stale);
    for (uint64_t view : {kTrashHourView, kTrashedView})
        CHECK(errc_of(i.ask(about<GetAttrT>(out.file), view)) == Errc::stale);
    const uint64_t ours = i.ask(about<ReadDirT>(in.top), kSnapshotsView).entries.back()->view;
    CHECK(errc_of(i.ask(about<GetLayoutT>(in.file), ours)) == Errc::ok);
    for (uint64_t view : {ours, ours + 1})
        CHECK(errc_of(i.ask(about<GetLayoutT>(out.file), view)) == Errc::stale);
}

TEST_CASE_FIXTURE(TwoTrees, "a batch is held to the export, too") {
    Intruder i(c, c.token({{"name", "i"}, {"export", "/in"}, {"root", true}}));
    REQUIRE(i.enter() == Errc::ok);
    MutationT mutation;
    mutation.batch = std::make_unique<BatchT>();
    auto& logged = mutation.batch->ops.emplace_back(std::make_unique<LoggedOpT>());
    logged->op.Set(named<UnlinkT>(out.top, "file"));
    i.send(mutation);
    CHECK(c.committed(out.file).nlink == 1);
}

TEST_CASE_FIXTURE(TwoTrees, "what is moved out of the export is gone for it") {
    Intruder i(c, c.token({{"name", "i"}, {"export", "/in"}}));
    REQUIRE(i.enter() == Errc::ok);
    Intruder mover(c, c.token({{"name", "mover"}, {"root", true}}));
    REQUIRE(mover.enter() == Errc::ok);
    REQUIRE(errc_of(mover.change(moving(in.top, out.top))) == Errc::ok);
    CHECK(errc_of(i.ask(about<GetLayoutT>(in.file))) == Errc::stale);
}

TEST_CASE_FIXTURE(TwoTrees, "a read-only export changes nothing") {
    Intruder i(c, c.token({{"name", "i"}, {"ro", true}, {"root", true}}));
    REQUIRE(i.enter() == Errc::ok);
    expect(i, questions(in), Errc::ok);
    expect(i, changes(in), Errc::rofs);
}

TEST_CASE_FIXTURE(TwoTrees, "a client saves its data inside an export whose root it cannot write") {
    const InodeId top = made_directory(*owner, kRootInode, "top", 0755);
    const InodeId file = made_file(*owner, top, "file", 0666);
    const auth::Token key = c.token({{"name", "a"}, {"export", "/top"}, {"uids", "0-999=501000"}});
    const auto mount = c.mount(key);
    REQUIRE(c.run_until([&] { return !c.is_open(file); }));  // only a sole opener buffers
    REQUIRE(mount->write(mount->open(file)->handle, 0, pattern(1, 50)).is_ok());
    mount->lose_session();
    c.run_for(15 * kSecond);
    const auto saved = owner->wait<client::Attr>(
        [&](auto done) { owner->vfs->resolve_path({}, top, "lost+found-0/file", false, done); });
    REQUIRE(saved.is_ok());
    CHECK(saved->size == 50);

    Intruder i(c, key);
    REQUIRE(i.enter() == Errc::ok);
    auto foreign = named<MakeT>(top, "lost+found-7");
    foreign.mode = S_IFDIR | 0700;
    foreign.recovery = true;
    CHECK(errc_of(i.change(foreign)) == Errc::inval);
}

TEST_CASE_FIXTURE(TwoTrees, "who is squashed cannot be root, whatever he says") {
    const InodeId closed = made_directory(*owner, in.top, "closed", 0700);
    const InodeId secret = made_file(*owner, in.top, "secret", 0600);
    const InodeId public_file = made_file(*owner, in.top, "public", 0644);
    const Json manners[] = {
        {{"name", "a"}}, {{"name", "b"}, {"as", "5:5"}}, {{"name", "c"}, {"uids", "0-999=501000"}}};
    for (const Json& manner : manners) {
        INFO(manner.compact());
        Intruder i(c, c.token(manner));
        REQUIRE(i.enter() == Errc::ok);
        i.caller.groups = {0};
        i.caller.ids = std::make_unique<IdMap>(0, UINT32_MAX, 0, 0, 0, false);
        CHECK(errc_of(i.ask(about<GetLayoutT>(secret))) == Errc::acces);
        CHECK(errc_of(i.tell(opening(secret, OpenFlags::open))) == Errc::acces);
        CHECK(errc_of(i.tell(leasing(secret, LeaseMode::read))) == Errc::acces);
        CHECK(errc_of(i.tell(leasing(public_file, LeaseMode::write))) == Errc::acces);
        CHECK(errc_of(i.ask(about<ReadDirT>(closed))) == Errc::acces);
        CHECK(errc_of(i.ask(named<LookupT>(closed, "x"))) == Errc::acces);
        CHECK(errc_of(i.change(making(closed))) == Errc::acces);
        CHECK(errc_of(i.change(making(in.top, S_IFCHR | 0666))) == Errc::perm);
        CHECK(errc_of(i.change(setting(secret, SetAttrBits::mode, 0777))) == Errc::perm);
        CHECK(errc_of(i.change(setting(public_file, SetAttrBits::size, 0))) == Errc::acces);
        CHECK(errc_of(i.change(linking(secret, in.sub))) == Errc::perm);
        auto existing = named<MakeT>(in.top, "secret");
        existing.mode = S_IFREG, existing.open_flags = 1;
        CHECK(errc_of(i.change(existing)) == Errc::acces);
        CloneT clone;
        clone.from = secret.value, clone.to = in.file.value, clone.length = 9;
        CHECK(errc_of(i.change(clone)) == Errc::acces);

        const InodeId own{i.change(making(in.sub)).attr->ino};
        const uint32_t uid = c.committed(own).uid;
        CHECK(uid == (!manner["as"].is_null()    ? 5
                      : manner["uids"].is_null() ? kNobodyId
                                                 : 501'000));
        i.change(setting(own, SetAttrBits::uid, 0));
        i.change(setting(own, SetAttrBits::gid, 0));
        CHECK((c.committed(own).uid == uid && c.committed(own).gid == uid));
        REQUIRE(errc_of(i.change(named<UnlinkT>(in.sub, "new"))) == Errc::ok);
        i.tell(CloseSessionT());
    }
}

TEST_CASE_FIXTURE(TwoTrees,
                  "who is squashed writes nothing that runs as another, or is immutable") {
    Intruder i(c, c.token({{"name", "i"}}));
    REQUIRE(i.enter() == Errc::ok);
    client::SetAttrs immutable;
    immutable.flags = InodeFlags::kImmutable;
    REQUIRE(owner->wait<client::Attr>(
        [&](auto done) { owner->vfs->setattr({}, in.file, 0, immutable, done); }));
    for (InodeId ino :
         {made_file(*owner, in.top, "u", 04777), made_file(*owner, in.top, "g", 02777), in.file})
        CHECK(errc_of(i.tell(leasing(ino, LeaseMode::write))) == Errc::perm);
}

TEST_CASE_FIXTURE(TwoTrees,
                  "an attach gets nothing outside, nor of inodes that are still to come") {
    Intruder i(c, c.token({{"name", "i"}, {"export", "/in"}, {"root", true}}));
    REQUIRE(i.enter() == Errc::ok);
    AttachT attach;
    attach.number = 2;
    for (uint64_t ino = out.top.value; ino < out.top.value + 100; ++ino) {
        for (bool lent : {false, true}) {
            auto& open = *attach.opens.emplace_back(std::make_unique<OpenRecordT>());
            open.ino = ino, open.readers = 1, open.lent = lent;
        }
    }
    REQUIRE(errc_of(i.tell(attach)) == Errc::ok);
    const Nanos before = c.now();
    const InodeId later = made_file(*owner, out.top, "later", 0666);
    REQUIRE(later.value < out.top.value + 100);
    CHECK(c.now() - before < kSecond);  // it has waited for no recall
    CHECK(errc_of(i.tell(about<LocksT>(later))) == Errc::stale);
}

TEST_CASE_FIXTURE(TwoTrees, "a session is that of its key") {
    Intruder i(c, c.token({{"name", "i"}, {"export", "/in"}}));
    i.session = owner->vfs->status().session;
    CHECK(errc_of(i.ask(about<GetAttrT>(out.file))) == Errc::no_session);
    CHECK(errc_of(i.change(making(out.top))) == Errc::no_session);
    CHECK(errc_of(i.tell(AttachT())) == Errc::no_session);
    CHECK(errc_of(i.tell(CloseSessionT())) == Errc::no_session);
    CHECK(c.lives(i.session));
}

TEST_CASE_FIXTURE(TwoTrees, "a rule and a key both hold; without its directory a session waits") {
    Intruder i(c, c.token({{"name", "i"}, {"root", true}}));
    c.leading().set_exports({{"10.9.0.0/16"}});
    CHECK(i.enter() == Errc::acces);
    c.leading().set_exports({{"10.9.0.0/16"}, {"10.0.0.0/8", "/in", true}});
    REQUIRE(i.enter() == Errc::ok);
    expect(i, questions(out), Errc::stale);
    expect(i, changes(in), Errc::rofs);
    c.leading().set_exports({{"10.0.0.0/8", "/absent"}});
    CHECK(errc_of(i.tell(with<AttachT>([](auto& op) { op.number = 2; }))) == Errc::unavailable);
}

TEST_CASE_FIXTURE(TwoTrees, "an honest mount works in its export, and sees its own ids") {
    const auto tenant = c.mount(c.token({{"name", "t"}, {"export", "/in"}, {"uids", "7-9=507"}}));
    CHECK(tenant->vfs->root() == in.top);
    tenant->caller.uid = tenant->caller.gid = 8;
    const InodeId file = made_file(*tenant, in.top, "large", 0600, 1 << 20);
    CHECK(c.committed(file).uid == 508);
    CHECK(tenant->getattr(file)->uid == 8);
    CHECK(tenant->getattr(in.file)->uid == kNobodyId);
    CHECK(*owner->read(owner->open(file)->handle, 0, 1 << 20) == pattern(1, 1 << 20));
}

}  // namespace
}  // namespace lumeofs::wire
