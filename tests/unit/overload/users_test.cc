// SPDX-License-Identifier: Apache-2.0
// The users of one mount take turns.
#include <array>
#include <deque>

#include "client/inode/read_cache.h"
#include "client/inode/write_shares.h"
#include "client/rpc/flow_window.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

constexpr uint32_t kStreamer = 2001, kOther = 2002;

// One mount on a link of 400 Mbit/s, with eight files to stream and one more.
struct SharedMount {
    static constexpr uint64_t kLinkRate = 50'000'000, kFileBytes = 8 * kMiB;
    enum class Work : uint8_t { read, write };

    explicit SharedMount(const std::string& volume = {})
        : cluster({.metads = 1, .clients = 0, .alike = true, .volumes = volume.empty() ? 0U : 1U},
                  1),
          mount(cluster, 1, options(volume)) {
        mount.start();
        for (size_t i = 0; i < files.size(); ++i)
            files[i] = mount.written(std::to_string(i), content);
        cluster.run_for(kSecond);
        cluster.network.limit_interface(mount.id, kLinkRate);
        cluster.network.inspect = {};
    }
    static ClientOptions options(const std::string& volume) {
        ClientOptions small;
        small.volume = volume;
        small.dirty_limit = 16 * kMiB;
        return small;
    }
    static Caller as(uint32_t user) { return {.author = {.uid = user}}; }
    static uint32_t flags_for(Work work) { return work == Work::read ? 0 : 1; }
    struct Stream {
        uint32_t user = 0;
        InodeId ino;
        Work work = Work::read;
        uint64_t bytes = kFileBytes;
    };
    // It goes through its file again and again. Each close empties the file's cache.
    void start(const Stream& stream) {
        const auto opened = [=, this](const Result<Opened>& file) {
            file ? go_on(stream, file->handle, 0) : void(++failures);
        };
        mount.vfs->open(as(stream.user), stream.ino, flags_for(stream.work), opened);
    }
    void go_on(const Stream& stream, HandleId file, uint64_t at) {
        if (at == stream.bytes)
            return mount.vfs->release(file, [=, this](const Status&) { start(stream); });
        const auto next = [=, this](const auto& result) {
            if (!result.is_ok()) return void(++failures);
            streamed[stream.user] += kMiB;
            mount.loop.post([=, this] { go_on(stream, file, at + kMiB); });
        };
        if (stream.work == Work::read) return mount.vfs->read({}, file, at, kMiB, next);
        mount.vfs->write({}, file, at, piece, next);
    }
    void start_streams(Work work) {
        for (size_t i = 0; i < 8; ++i) start({kStreamer, files[i], work});
        cluster.run_for(kSecond);
    }
    // The times of ten reads, or synced writes, of 128 KiB; ascending.
    std::vector<Nanos> sample(uint32_t user, Work work) {
        mount.caller = as(user);
        const HandleId file = mount.open(files[8], flags_for(work))->handle;
        std::vector<Nanos> times;
        for (uint64_t i = 1; i <= 10; ++i) {
            const uint64_t at = i * 37 % 64 * kReadBytes;
            const Bytes part(&content[at], &content[at] + kReadBytes);
            const Nanos began = cluster.now();
            if (work == Work::read) {
                REQUIRE((*mount.read(file, at, kReadBytes) == part));
            } else {
                REQUIRE(mount.write(file, at, part).is_ok());
                REQUIRE(mount.fsync(file).is_ok());
            }
            times.push_back(cluster.now() - began);
            cluster.run_for(50 * kMillisecond);
        }
        CHECK(failures == 0);
        std::ranges::sort(times);
        return times;
    }

    const Bytes content = pattern(1, kFileBytes);
    const Buffer piece = Buffer::copy_of(pattern(2, kMiB));
    std::array<InodeId, 9> files;
    std::map<uint32_t, uint64_t> streamed;  // by user
    size_t failures = 0;
    Cluster cluster;
    TestClient mount;
};

TEST_CASE_FIXTURE(SharedMount, "users: a few transfers pass the streams of another user") {
    Work streams = Work::read, few = Work::read;
    SUBCASE("reads beside reads") {}
    SUBCASE("reads beside writes") { streams = Work::write; }
    SUBCASE("writes beside writes") { streams = few = Work::write; }
    start_streams(streams);
    const Nanos began = cluster.now();
    streamed.clear();
    const std::vector<Nanos> times = sample(kOther, few);
    const uint64_t rate = streamed[kStreamer] * kSecond / uint64_t(cluster.now() - began);
    CHECK(times[5] < 50 * kMillisecond);
    CHECK(times.back() < 100 * kMillisecond);
    CHECK(rate > kLinkRate * 3 / 4);
}

TEST_CASE("users: they also pass in a further volume, whose connections are multiplexed") {
    SharedMount shared("v1");
    shared.start_streams(SharedMount::Work::write);
    CHECK(shared.sample(kOther, SharedMount::Work::write).back() < 100 * kMillisecond);
}

TEST_CASE_FIXTURE(SharedMount, "users: a sole user keeps one deep queue for each chunk server") {
    start_streams(Work::read);
    CHECK(sample(kStreamer, Work::read)[5] > FlowWindow::kQueueTime / 2);
}

TEST_CASE_FIXTURE(SharedMount, "users: a silent express connection is left alone for a while") {
    start_streams(Work::write);
    size_t lost = 0;
    // Each connection numbers its requests from 1, and the main ones are beyond ten by now.
    cluster.network.inspect = [&](sim::ProcessId from, sim::ProcessId, const Frame& frame) {
        const bool is_lost =
            from == mount.id && frame.payload.size() == kReadBytes && frame.request_id <= 10;
        lost += is_lost ? 1 : 0;
        return sim::Fate{.lost = is_lost};
    };
    CHECK(sample(kOther, Work::write).back() < 2 * kRpcTimeout);
    CHECK(lost == 1);
    cluster.network.inspect = {};
    cluster.network.limit_interface(mount.id, kLinkRate / 20);  // it is quicker to simulate
    cluster.run_for(10 * kSecond);
    cluster.network.limit_interface(mount.id, kLinkRate);
    cluster.run_for(kSecond);
    CHECK(sample(kOther, Work::write)[5] < 50 * kMillisecond);
}

TEST_CASE_FIXTURE(SharedMount, "users: one stream gets more than each of another user's eight") {
    Work work = Work::read;
    uint64_t ratio_max = 2;
    SUBCASE("reads") {}
    SUBCASE("writes, which get half of one of the three connections") {
        work = Work::write;
        ratio_max = 6;
    }
    const Stream single{kOther, mount.written("long", Bytes(kChunkSize, 1)), work, kChunkSize};
    start_streams(work);
    start(single);
    cluster.run_for(kSecond);
    streamed.clear();
    cluster.run_for(2 * kSecond);
    CHECK(streamed[kOther] > streamed[kStreamer] / ratio_max);
    CHECK(failures == 0);
}

TEST_CASE("users: they take turns in a window, however many chunks each uses") {
    sim::World world(1);
    const sim::ClockSkew skew;
    sim::SimLoop loop(world, 1, skew);
    FlowWindow window(loop);
    std::vector<std::pair<uint32_t, FlowWindow::Ticket>> started;
    for (uint64_t i = 0; i < 128; ++i) {
        const uint32_t user = i < 64 ? kStreamer : kOther;
        const auto start = [&started, user](FlowWindow::Ticket ticket) {
            started.emplace_back(user, ticket);
            return true;
        };
        window.submit({std::min<uint64_t>(i / 8, 8), kMiB, start, {}, user});
    }
    for (size_t i = 0; i < started.size(); ++i) window.finish(started[i].second, Status());
    REQUIRE(started.size() == 128);
    const auto of_other = [](const auto& one) { return one.first == kOther; };
    const auto turns = std::count_if(started.begin(), started.begin() + 64, of_other);
    CHECK((turns >= 28 && turns <= 36));
}

TEST_CASE("users: the read-ahead cache is divided by user, and then by stream") {
    const auto budget = std::make_shared<CacheBudget>(64 * kMiB);
    std::deque<ReadCache> streams;
    for (int i = 0; i < 7; ++i) {
        ReadCache& cache = streams.emplace_back(budget);
        cache.set_user(kStreamer);
        cache.add(0, kMiB);
        cache.note_read(1);
    }
    ReadCache last(budget);
    last.set_user(kStreamer);
    CHECK(last.fair_share() == 8 * kMiB);
    last.set_user(kOther);
    CHECK(last.fair_share() == (64 - 7) * kMiB / 2);
    last.add(0, kMiB);
    last.note_read(1);
    CHECK(streams.front().fair_share() == 32 * kMiB / 7);
}

TEST_CASE("users: a stream leaves room in the write buffer only while another user writes") {
    WriteShares shares;
    const int file = 0;
    Nanos now = kSecond;
    shares.charge(&file, kStreamer, 60 * kMiB);
    CHECK(shares.ask(kStreamer, 4 * kMiB, now));
    CHECK(!shares.ask(kOther, 0, now));
    CHECK(!shares.ask(kStreamer, 4 * kMiB, now));
    std::vector<uint32_t> woken;
    for (const uint32_t user : {kStreamer, kOther})
        shares.wait(user, [&woken, user] { woken.push_back(user); });
    const auto wake = [&](uint64_t free_bytes) {
        while (const Task write = shares.take_next(free_bytes, now)) write();
    };
    wake(4 * kMiB);
    CHECK(woken == std::vector{kOther});
    wake(8 * kMiB);
    CHECK(woken == std::vector{kOther, kStreamer});
    now += WriteShares::kActiveTime;
    CHECK(shares.ask(kStreamer, 1, now));
}

}  // namespace
}  // namespace lumeofs::client_test
