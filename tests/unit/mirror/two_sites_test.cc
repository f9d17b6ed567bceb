// SPDX-License-Identifier: Apache-2.0
// Two simulated clusters, the real mirror, and a line that breaks. Numbers are written in turn into
// two files, with a rename in between. The troubles aim at the moment in which a cut is applied.
#include "metad/namespace/records/write_fence.h"
#include "metad/server.h"
#include "mirror/rounds.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

using wire::MirrorRole;

// With a program that writes while its site serves, and reads while it follows.
struct Place {
    explicit Place(uint64_t seed) : cluster(seed, 3) {}

    wire::MirrorStateT state() { return cluster.leading().state().mirror(); }
    bool order(const char* verb, const Json& arguments = {}) {
        return cluster.admin({"POST", std::string("/mirrors/default/") + verb, arguments}).is_ok();
    }
    mirror::Site site() {
        ClientOptions options;
        options.metads = cluster.metads();
        return {way.loop, *way.transport, Prng(cluster.world.random.next()), options};
    }

    static constexpr uint64_t kAt = 8'192;  // not inline
    uint64_t number(const char* name) {
        HandleId& handle = held[name];
        if (handle == 0) handle = user.open(user.lookup(name)->ino, 0)->handle;
        const Result<Bytes> bytes = user.read(handle, kAt, 8);
        REQUIRE_MESSAGE(bytes.is_ok(), bytes.status().to_string());
        if (++reads % 5 == 0) REQUIRE(user.close(std::exchange(handle, 0)).is_ok());
        return std::stoull(std::string(as_text(*bytes)));
    }
    Status put(const char* name, uint64_t value) {
        LFS_ASSIGN(const Opened file, user.create(name));
        const std::string text = fmt::format("{:8}", value);
        Status status = user.write(file.handle, kAt, Bytes(text.begin(), text.end())).status();
        if (status.is_ok()) status = user.fsync(file.handle);
        ignore(user.close(file.handle), "fsync has told");
        return status;
    }
    InodeId dir() { return user.lookup("at")->ino; }
    Status write_turn(uint64_t next) {
        LFS_TRY(put("first", next));
        LFS_TRY(user.rename(dir(), user.list(dir()).begin()->first, dir(), std::to_string(next)));
        return put("second", next);
    }
    // The number of the second file.
    uint64_t look() {
        const uint64_t first = number("first"), second = number("second");
        const auto names = user.list(dir());
        REQUIRE(names.size() == 1);
        if (number("first") != first || number("second") != second) return second;
        const uint64_t name = std::stoull(names.begin()->first);
        REQUIRE_MESSAGE((second <= name && name <= first && first <= second + 1),
                        first,
                        " ",
                        name,
                        " ",
                        second);
        return second;
    }

    Cluster cluster;
    Namer user{cluster, 7, false};
    TestClient way{cluster, 8};  // of the mirror: its loop and its transport
    std::map<std::string, HandleId> held;
    uint64_t reads = 0;
};

class Sites {
public:
    explicit Sites(uint64_t seed) : prng_(seed), a_(2 * seed), b_(2 * seed + 1) {}

    void run(Nanos time) {
        REQUIRE(a_.user.mkdir(a_.user.mkdir(kRootInode, "at")->ino, "0").is_ok());
        REQUIRE(a_.write_turn(0).is_ok());
        mirror::Site home = b_.site(), away = a_.site();
        mirror::Line line(
            b_.way.loop, [this](const auto& start) { await(start); }, home, away);
        REQUIRE(line.wait_until_up(home, kMinute).is_ok());
        REQUIRE(line.wait_until_up(away, kMinute).is_ok());
        REQUIRE(mirror::pair_sites(line, 77, kSecond).is_ok());
        mirror::Rounds rounds(line, 1, "host");
        while (b_.state().common.snapshot() == 0) rounds.make_one();
        calm_from_ = b_.cluster.now() + time;
        while (b_.cluster.now() < calm_from_) rounds.make_one();

        calm_from_ = 0;  // also at a site whose clock is behind
        set_line(true);
        for (const Nanos until = b_.cluster.now() + 2 * kMinute; !are_alike(); rounds.make_one())
            REQUIRE(b_.cluster.now() < until);
        CHECK(a_.look() >= answered_);
        for (Place* place : {&a_, &b_}) {
            for (const auto& broken : place->cluster.leading().state().check_invariants())
                FAIL_CHECK(broken);
        }
    }

    // I44
    void remove_directory_with_lock() {
        REQUIRE(a_.user.mkdir(kRootInode, "d").is_ok());
        mirror::Site home = b_.site(), away = a_.site();
        mirror::Line line(
            b_.way.loop, [this](const auto& start) { await(start); }, home, away);
        REQUIRE(line.wait_until_up(home, kMinute).is_ok());
        REQUIRE(line.wait_until_up(away, kMinute).is_ok());
        REQUIRE(mirror::pair_sites(line, 77, kSecond).is_ok());
        mirror::Rounds rounds(line, 1, "host");
        while (b_.state().common.snapshot() == 0) rounds.make_one();
        const Nanos end = b_.cluster.now() + kMinute;
        const Json locked = {{"path", "/d"}, {"name", "safe"}, {"lock", "1m"}};
        REQUIRE(b_.cluster.admin({"POST", "/snapshots/locked", locked}).is_ok());
        REQUIRE(a_.user.rmdir(kRootInode, "d").is_ok());
        const ApiRequest removal{"DELETE", "/snapshots", {{"path", "/d"}, {"name", "safe"}}};
        const auto is_there = [&] { return b_.cluster.leading().state().resolve(kRootInode, "d"); };
        while (!b_.cluster.admin(removal).is_ok()) {
            REQUIRE(b_.cluster.now() < end + kMinute);
            REQUIRE(is_there());
            rounds.make_one();
        }
        CHECK(b_.cluster.now() >= end);
        while (is_there()) {
            REQUIRE(b_.cluster.now() < end + 5 * kMinute);
            rounds.make_one();
        }
        CHECK(b_.cluster.leading().state().check_invariants().empty());
    }

    std::map<std::string, int> seen;

private:
    // The two worlds keep step.
    void await(const std::function<void(Task)>& start) {
        bool is_done = false;
        b_.way.loop.post([&] { start([&is_done] { is_done = true; }); });
        while (!is_done) {
            Place& behind = a_.cluster.now() < b_.cluster.now() ? a_ : b_;
            behind.cluster.run_for(kMillisecond / 2);
            if (behind.cluster.now() < calm_from_) act(behind, &behind == &a_ ? b_ : a_);
        }
    }

    bool sometimes(Nanos every) {
        return prng_.below(static_cast<uint64_t>(2 * every / kMillisecond)) == 0;
    }
    void set_line(bool up) {
        is_line_up_ = up;
        sim::SimNetwork& network = a_.cluster.network;
        for (sim::ProcessId server : {1u, 2u, 3u, 11u, 12u, 13u}) {
            for (const auto& [from, to] : {std::pair(server, a_.way.id), {a_.way.id, server}})
                up ? network.unblock(from, to) : network.block(from, to);
        }
    }

    void act(Place& here, Place& there) {
        if (sometimes(is_line_up_ ? 30 * kSecond : 12 * kSecond))
            set_line(!is_line_up_), ++seen["line"];
        if (sometimes(40 * kSecond)) here.cluster.change_leader();
        const bool applies =
            metad::record::MirrorApplying::exists(here.cluster.leading().state().records());
        if (!applies && !sometimes(150 * kMillisecond)) return;
        const wire::MirrorStateT state = here.state();
        if (state.role == MirrorRole::serving) return write(here, there);
        if (state.role == MirrorRole::deposed && here.order("rejoin", {{"anyway", true}}))
            ++seen["rejoin"];
        if (applies && prng_.below(24) == 0) {
            const ApiAnswer answer =
                here.cluster.admin({"POST", "/synceronly", {{"enable", true}}});
            REQUIRE_MESSAGE(answer.is_ok(), answer.error_text());
            ++seen["orders in a cut"];
            return;
        }
        if (applies && prng_.below(state.pass == wire::MirrorPass::attach ? 2 : 16) == 0)
            here.cluster.change_leader(), ++seen["leader dies in a cut"];
        if (prng_.below(applies ? 25 : 300) == 0 &&
            here.order("promote", {{"force", true}, {"anyway", true}})) {
            answered_ = 0;
            ++seen[applies ? "promoted in a cut" : "promoted"];
        } else if (prng_.below(50) == 0) {
            here.order("switch");
        }
        here.look();
        seen["looks in a cut"] += applies ? 1 : 0;
    }

    // Only a forced promotion loses a turn that was answered.
    void write(Place& here, Place& there) {
        const bool is_alone = there.state().role != MirrorRole::serving;
        const uint64_t last = here.look();
        REQUIRE(last >= answered_);
        const Status written = here.write_turn(last + 1);
        REQUIRE((written.is_ok() || written.code() == Errc::rofs));
        if (!written.is_ok() || !is_alone) return;
        if (std::exchange(writer_, &here) != &here && answered_ != 0) ++seen["planned changes"];
        answered_ = last + 1;
    }

    bool are_alike() {
        for (Place* place : {&a_, &b_}) {
            if (place->state().role == MirrorRole::deposed)
                place->order("rejoin", {{"anyway", true}});
        }
        const wire::MirrorStateT one = a_.state(), other = b_.state();
        return (one.role == MirrorRole::following) != (other.role == MirrorRole::following) &&
               one.pending.snapshot() + other.pending.snapshot() == 0 && a_.look() == b_.look();
    }

    Prng prng_;
    Place a_, b_;
    Place* writer_ = &a_;
    Nanos calm_from_ = 0;
    bool is_line_up_ = true;
    uint64_t answered_ = 0;
};

}  // namespace

TEST_CASE("a mirror waits for the lock of a snapshot whose directory the primary has removed") {
    Sites(1).remove_directory_with_lock();
}

TEST_CASE("two sites: the follower shows one moment, and a planned change loses nothing") {
    const auto given = [](const char* name, uint64_t usual) -> uint64_t {
        return std::getenv(name) ? std::stoull(std::getenv(name)) : usual;
    };
    const uint64_t first = given("LUMEO_MODEL_FIRST", 1), seeds = given("LUMEO_MODEL_SEEDS", 2);
    std::map<std::string, int> seen;
    for (uint64_t seed = first; seed < first + seeds; ++seed) {
        CAPTURE(seed);
        Sites sites(seed);
        sites.run((seed <= 2 || seed % 32 == 0 ? 90 : 15) * kSecond);
        for (const auto& [what, count] : sites.seen) seen[what] += count;
    }
    for (const char* what : {"line",
                             "looks in a cut",
                             "orders in a cut",
                             "leader dies in a cut",
                             "promoted in a cut",
                             "rejoin",
                             "planned changes"}) {
        MESSAGE(std::string(what), ": ", seen[what]);
        CHECK(seen[what] > 0);
    }
}

}  // namespace lumeofs::client_test
