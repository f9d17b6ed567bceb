// SPDX-License-Identifier: Apache-2.0
// Clients of a small cluster of real metads and chunkds, on virtual time: the language of the
// client's tests. The servers are never told to misbehave: answers are lost, late or wrong on
// their way (Traffic), and machines die, stand still or fill up. single-thread.
#pragma once

#include <doctest/doctest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "client/vfs.h"
#include "common/admin/api.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"
#include "tests/support/world/sim_loop.h"
#include "tests/support/world/sim_network.h"

namespace lumeofs::sim {
class Cluster;
struct Shape;
}  // namespace lumeofs::sim
namespace lumeofs::metad {
class MetadServer;
}

namespace lumeofs::client_test {

using namespace client;  // NOLINT: the language of these tests

// Requests of clients and their answers, as they pass: counted, delayed, lost or changed.
class Traffic {
public:
    struct Faults {
        uint64_t lose_reply_percent = 0;
        uint64_t delay_max_us = 0;
        Nanos delay_once = 0;  // of the next answer
    };
    Faults meta, chunk;
    std::function<bool(const wire::MutationT&)> swallow;  // carried out, answer lost
    std::function<void(wire::MutationT&)> rewrite;        // on its way to the leader
    // Chunkds whose answers do not come, or have a wrong bit in each read.
    std::set<uint64_t> mute, corrupt;
    bool undecided = false;  // reads are the primary's to answer: others send the client there

    // Requests, repeated ones too. Of sessions: without those that keep them alive, and answers to
    // recalls.
    uint64_t mutations = 0, queries = 0, session_requests = 0;
    uint64_t to_metads() const { return mutations + queries + session_requests; }
    uint64_t chunk_reads = 0, extent_queries = 0;
    uint64_t body_bytes = 0;  // of all requests and answers
    uint64_t repeats = 0;     // of writes to chunkds
    uint64_t attaches = 0;    // pieces
    Nanos attached_at = 0;
    std::set<uint64_t> obeying;  // inodes of which a client said so
    // Writes of one session that were under way together and overlap [10]: there must be none.
    uint64_t overlaps = 0;
    std::map<uint64_t, WriteName> last_write;  // by chunk: the last that was answered

private:
    friend class Cluster;
    struct Asked {
        uint16_t method = 0;
        bool counts = false;
        bool swallowed = false;
        uint64_t session = 0, chunk = 0, write = 0;
        uint64_t primary = 0;  // of the chunk that is read
    };
    struct UnderWay {
        uint64_t session, chunk, write, from, to;
    };
    static bool is(const Asked& asked, Method method);
    Traffic(sim::World& world, Prng prng) : world_(world), prng_(prng) {}
    sim::Fate inspect(sim::ProcessId from, sim::ProcessId to, Frame& frame);
    Asked on_request(const Frame& frame);
    void count_session_request(const Frame& frame, Asked* asked);
    void count_write(const Frame& frame, Asked* asked);
    sim::Fate on_answer(sim::ProcessId server, const Asked& asked, Frame& frame);

    sim::World& world_;
    Prng prng_;
    std::map<std::tuple<sim::ProcessId, sim::ProcessId, uint64_t>, Asked> asked_;
    std::vector<UnderWay> under_way_;
};

class Cluster {
public:
    // One metad leads at once; of three another one takes over.
    explicit Cluster(uint64_t seed = 1, size_t metads = 1, size_t chunkds = kChunkds);
    Cluster(const sim::Shape& shape, uint64_t seed);
    ~Cluster();
    Cluster(const Cluster&) = delete;
    Cluster& operator=(const Cluster&) = delete;

    Nanos now() const { return world.now(); }
    // Turns until `done` or the time is over; true if `done`.
    bool run_until(const std::function<bool()>& done, Nanos limit = 600 * kSecond);
    void run_for(Nanos time) { world.run_until(world.now() + time); }
    // As run_until, in steps of time: for conditions that are costly or run the cluster themselves.
    bool eventually(const std::function<bool()>& holds, std::optional<Nanos> limit = {}) {
        const Nanos end = now() + limit.value_or(polling.limit);
        for (; !holds(); run_for(polling.step)) {
            if (now() >= end) return false;
        }
        return true;
    }
    struct Polling {
        Nanos limit = kMinute, step = kSecond / 2;
    } polling;

    // --- metads and chunkds, from 0 on
    const std::vector<std::string>& metads() const { return metads_; }  // addresses
    size_t leader();                                                    // waits until there is one
    void kill_metad(size_t i);
    void start_metad(size_t i);
    void kill_metads();
    void pause_metad(size_t i);
    void resume_metad(size_t i);
    void change_leader();  // the old one dies and comes back
    void kill_chunkd(size_t i);
    void kill_chunkds();
    void start_chunkd(size_t i);
    // Other programs fill their disks, and take it all away again.
    void fill_chunkds();
    void fill_metads();
    void empty_disks();
    // Called, it lets the chunkds come back with the disks that they have now.
    std::function<void()> disks_of_now();
    std::function<void()> metads_of_now();  // likewise
    void empty_metad(size_t i);
    ApiAnswer admin(const ApiRequest& request) { return admin(request, leader()); }
    ApiAnswer admin(const ApiRequest& request, size_t metad);
    std::vector<wire::NodeAddressT> chunkds();
    static uint64_t chunkd_id(size_t i) { return 11 + i; }
    static constexpr size_t kChunkds = 3;

    // --- what the leader knows: not what a client has not committed yet
    wire::AttrT committed(InodeId ino);
    Bytes inline_data(InodeId ino);
    std::map<uint32_t, wire::ChunkGrantT> chunks(InodeId ino);  // by index
    bool lives(uint64_t session);
    bool is_open(InodeId ino);
    bool has_lease(uint64_t session, InodeId ino);  // to write
    // As when a give-back that was sent twice comes late.
    void forget_lease(uint64_t session, InodeId ino);

    sim::Cluster& servers() { return *servers_; }
    metad::MetadServer& leading();

    sim::World& world;
    sim::SimNetwork& network;
    Traffic traffic;
    sim::ProcessId last_client = 100;

private:
    explicit Cluster(std::unique_ptr<sim::Cluster> servers, uint64_t seed);
    std::function<void()> images_of(size_t first, size_t count);  // of the processes

    std::unique_ptr<sim::Cluster> servers_;
    std::vector<std::string> metads_;
};

Bytes pattern(uint64_t seed, uint64_t size);

// Starts an operation and leaves it to the caller to turn the loop.
template <typename T>
std::shared_ptr<std::optional<Result<T>>> begin(const std::function<void(Done<T>)>& call) {
    auto answer = std::make_shared<std::optional<Result<T>>>();
    call([answer](Result<T> got) {
        LFS_ASSERT(!answer->has_value());
        *answer = std::move(got);
    });
    return answer;
}

// A client whose calls turn the loop until they are answered.
struct TestClient {
    explicit TestClient(Cluster& c, uint64_t seed = 7, ClientOptions options = {});
    ~TestClient();
    TestClient(const TestClient&) = delete;
    TestClient& operator=(const TestClient&) = delete;
    void start();

    Status status(const std::function<void(StatusDone)>& call);
    // False, having said who waits for what, if the answer does not come.
    bool turn(const std::function<bool()>& done);
    template <typename T>
    Result<T> wait(const std::function<void(Done<T>)>& call) {
        const auto answer = begin<T>(call);
        LFS_ASSERT(turn([&] { return answer->has_value(); }));
        return std::move(**answer);
    }
    Result<Opened> create(const std::string& name, uint32_t flags = 2);
    Result<Opened> open(InodeId ino, uint32_t flags = 2);
    Result<uint64_t> write(HandleId handle, uint64_t offset, const Bytes& bytes);
    Result<Bytes> read(HandleId handle, uint64_t offset, uint64_t size);
    Status flush(HandleId handle);
    Status fsync(HandleId handle);
    Status close(HandleId handle);
    InodeId written(const std::string& name, const Bytes& bytes);  // and closed
    Result<Attr> getattr(InodeId ino, HandleId handle = 0);
    Result<Attr> truncate(InodeId ino, uint64_t size, HandleId handle = 0);
    Result<Attr> lookup(const std::string& name);
    std::set<std::string> names();  // in the root
    Status punch(HandleId handle, uint32_t mode, uint64_t offset, uint64_t length);
    Result<uint64_t> seek(HandleId handle, uint64_t offset, Seek what);

    // No way to any metad, and back.
    void cut_off();
    void join_again();
    // It was away until its session had been ended.
    void lose_session();

    Cluster& cluster;
    const sim::ProcessId id;
    sim::ClockSkew skew;
    sim::SimLoop loop;
    std::unique_ptr<Transport> transport;
    Caller caller;
    std::unique_ptr<Vfs> vfs;
};

}  // namespace lumeofs::client_test
