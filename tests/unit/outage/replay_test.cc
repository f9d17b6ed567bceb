// SPDX-License-Identifier: Apache-2.0
// R2: a replayed change conflicts only with another client's change of the same thing.
#include <functional>

#include "metad/namespace/tables/attribute_changes.h"
#include "tests/support/world/acl_bytes.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

// Both clients change the file or directory `d/x`. It has an attribute and, if wanted, an ACL.
struct ReplayRace : Outage {
    struct Change {
        const char* name;
        std::function<Status(Namer&, InodeId parent, InodeId ino)> make;
    };
    enum class Leader { stays, restarts };

    explicit ReplayRace(uint32_t type) {
        ino = S_ISDIR(type) ? away.mkdir(dir, "x")->ino : *away.file(dir, "x", 10);
        REQUIRE(away.set_xattr(ino, "user.a", {0}).is_ok());
        REQUIRE(away.sync_all().is_ok());
    }
    // False: the replay was refused, with all that followed it.
    bool applies(const Change& pending, const Change& foreign, Leader leader) {
        away.cut_off();
        REQUIRE(pending.make(away, dir, ino).is_ok());
        REQUIRE(away.logged() > 0);
        REQUIRE(away.mkdir(dir, "later").is_ok());
        REQUIRE(foreign.make(other, dir, ino).is_ok());
        REQUIRE(other.sync_all().is_ok());
        const uint64_t version = cluster.committed(ino).version;
        if (leader == Leader::restarts) restart_leader();
        reconnect();
        const bool is_applied = stat("d/later").is_ok();
        CHECK(stat("lost+found-1000/UNAPPLIED-CHANGES").is_ok() == !is_applied);
        CHECK((cluster.committed(ino).version > version) == is_applied);
        return is_applied;
    }

    InodeId ino;
};

namespace change {

using Change = ReplayRace::Change;

Change set(const char* name, const SetAttrs& attrs) {
    return {name, [=](Namer& by, InodeId, InodeId ino) { return by.set(ino, attrs).status(); }};
}
Change set_xattr(const char* name, const Bytes& value) {
    return {name, [=](Namer& by, InodeId, InodeId ino) { return by.set_xattr(ino, name, value); }};
}
Change both(const char* name, const Change& first, const Change& second) {
    return {name, [=](Namer& by, InodeId parent, InodeId ino) {
                LFS_TRY(first.make(by, parent, ino));
                return second.make(by, parent, ino);
            }};
}
Change chmod(uint32_t mode) {
    SetAttrs attrs;
    attrs.mode = mode;
    return set("chmod", attrs);
}
Change chgrp(uint32_t gid) {
    SetAttrs attrs;
    attrs.gid = gid;
    return set("chgrp", attrs);
}
Change utimes(Nanos time) {
    SetAttrs attrs;
    attrs.mtime = FileTime::of(time);
    return set("utimes", attrs);
}
Change setfacl(uint32_t group) {
    return set_xattr("system.posix_acl_access", sim::acl_bytes(0755, group));
}
Change set_default_acl(uint32_t group) {
    return set_xattr("system.posix_acl_default", sim::acl_bytes(0755, group));
}
Change link(const char* name) {
    return {"link", [=](Namer& by, InodeId parent, InodeId ino) {
                return by.link(ino, parent, name).status();
            }};
}
Change rename() {
    return {"rename",
            [](Namer& by, InodeId parent, InodeId) { return by.rename(parent, "x", parent, "y"); }};
}
Change unlink() {
    return {"unlink", [](Namer& by, InodeId parent, InodeId) { return by.unlink(parent, "x"); }};
}
Change create() {
    return {"create", [](Namer& by, InodeId, InodeId ino) { return by.file(ino, "new").status(); }};
}
// It keeps the size.
Change write() {
    return {"write", [](Namer& by, InodeId, InodeId ino) -> Status {
                LFS_ASSIGN(const Opened file, by.open(ino));
                LFS_TRY(by.write(file.handle, 0, {7}).status());
                return by.close(file.handle);
            }};
}

using Pairs = std::vector<std::pair<Change, Change>>;  // the pending change, and the foreign one

void expect(bool applies, uint32_t type, ReplayRace::Leader leader, const Pairs& pairs) {
    for (const auto& pair : pairs) {
        const std::string names = std::string(pair.first.name) + " beside " + pair.second.name;
        CAPTURE(names);
        CHECK(ReplayRace(type).applies(pair.first, pair.second, leader) == applies);
    }
}

TEST_CASE("replay: changes of different things are both applied") {
    const Change like_tar =
        both("tar", both("", chgrp(7), setfacl(8)), both("", chmod(0750), setfacl(9)));
    expect(true,
           S_IFDIR,
           ReplayRace::Leader::stays,
           {{like_tar, create()},
            {both("twice", set_xattr("user.a", {1}), set_xattr("user.a", {2})), create()},
            {set_xattr("user.a", {1}), set_xattr("user.b", Bytes(2'000, 2))},
            {set_xattr("user.new", {1}), chmod(0700)},
            {chmod(0750), set_xattr("user.a", {2})}});
    expect(true,
           S_IFDIR,
           ReplayRace::Leader::restarts,
           {{chmod(02750), create()}, {set_default_acl(7), create()}});
    expect(true,
           S_IFREG,
           ReplayRace::Leader::stays,
           {{chmod(0600), write()},
            {chmod(0600), link("foreign")},
            {chgrp(7), write()},
            {set_xattr("user.a", {1}), write()},
            {utimes(kDay), chmod(0600)},
            {rename(), chmod(0600)},
            {link("own"), link("foreign")}});
}

// The restart leaves only the values to compare.
TEST_CASE("replay: a change of the same thing is a conflict") {
    expect(false,
           S_IFDIR,
           ReplayRace::Leader::restarts,
           {{chmod(0750), both("chmod and create", chmod(0700), create())},
            {chmod(0770), chgrp(8)},
            {chgrp(7), chgrp(8)},
            {setfacl(7), setfacl(8)},
            {set_default_acl(7), set_default_acl(8)},
            {set_xattr("user.a", {1}), set_xattr("user.a", {2})},
            {set_xattr("user.new", {1}), set_xattr("user.new", {2})}});
    expect(false,
           S_IFREG,
           ReplayRace::Leader::restarts,
           {{chmod(04755), write()},
            {utimes(kDay), write()},
            {utimes(kDay), utimes(2 * kDay)},
            {rename(), write()},
            {link("own"), write()},
            {unlink(), chmod(0600)}});
}

TEST_CASE("replay: a change that was taken back is a conflict") {
    expect(false,
           S_IFDIR,
           ReplayRace::Leader::stays,
           {{chmod(0750), both("two chmods", chmod(0700), chmod(0755))},
            {set_xattr("user.a", {1}),
             both("two values", set_xattr("user.a", {2}), set_xattr("user.a", {0}))}});
}

TEST_CASE("replay: an ACL that both clients knew is compared by its entries") {
    for (const bool is_changed : {false, true}) {
        ReplayRace race(S_IFDIR);
        REQUIRE(both("", setfacl(7), chmod(0750)).make(race.away, race.dir, race.ino).is_ok());
        REQUIRE(race.away.sync_all().is_ok());
        const Change foreign = is_changed ? both("", setfacl(8), chmod(0750)) : create();
        CHECK(race.applies(setfacl(9), foreign, ReplayRace::Leader::restarts) == !is_changed);
    }
}

TEST_CASE("replay: an applied chmod does not hide a foreign write from a later removal") {
    ReplayRace race(S_IFREG);
    race.away.cut_off();
    REQUIRE(both("", chmod(0600), unlink()).make(race.away, race.dir, race.ino).is_ok());
    race.overwrite("d/x", 11);
    race.reconnect();
    CHECK(race.holds("d/x", data_of_size(11)));
    CHECK(race.stat("d/x")->mode == (S_IFREG | 0600));
    CHECK(race.lists("unlink \"/d/x\"\n"));
}

TEST_CASE("replay: any foreign change is a conflict if the client does not say what it saw") {
    ReplayRace race(S_IFDIR);
    race.cluster.traffic.rewrite = [](wire::MutationT& mutation) {
        if (mutation.batch) mutation.batch->before.reset();
    };
    CHECK(!race.applies(chmod(0750), create(), ReplayRace::Leader::stays));
}

}  // namespace change

TEST_CASE("replay: the list of attribute changes is bounded") {
    metad::AttributeChanges changes;
    const SessionId own{1}, foreign{2};
    const InodeId ino{5};
    changes.add(ino, "user.a", foreign, 4);
    CHECK(!changes.has_foreign(ino, "user.a", own, 4));
    CHECK(!changes.has_foreign(ino, "user.a", foreign, 3));
    for (size_t i = 0; i < metad::AttributeChanges::kChangesMax; ++i) {
        if (i + 1 == metad::AttributeChanges::kChangesMax)
            CHECK(changes.has_foreign(ino, "user.a", own, 3));
        changes.add(ino, "", foreign, 5 + i);
    }
    CHECK(!changes.has_foreign(ino, "user.a", own, 3));
}

}  // namespace
}  // namespace lumeofs::client_test
