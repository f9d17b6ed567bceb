// SPDX-License-Identifier: Apache-2.0
// A simulated cluster: metads, chunkds and clients, each a process with its own loop, clocks and
// (servers) disk, all of them the real objects. Processes can be killed, lose power (their disk
// forgets what was not synced), pause and start again. Processor and disk take their time. A
// violation is the first sentence that fail() got; the run ends with it.
// single-thread: the simulation, or a test.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "chunkd/server.h"
#include "client/vfs.h"
#include "common/admin/api.h"
#include "common/auth/keyrings.h"
#include "metad/server.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_loop.h"
#include "tests/support/world/sim_network.h"
#include "tests/support/world/sim_side_work.h"
#include "tests/support/world/sim_sqlite_vfs.h"

namespace lumeofs::sim {

inline constexpr size_t kMetads = 3;
inline constexpr size_t kClients = 2;

struct Shape {
    size_t metads = kMetads;
    size_t chunkds = 3;
    size_t clients = kClients;
    bool alike = false;  // all clocks agree, and work takes no time
    bool keys = false;   // each client has one of its own, for everything
    size_t volumes = 0;  // besides `default`: v1, v2 … The clients mount all in turn
    // Metads have almost no cache, lose pages from the page cache all the time, and read slowly.
    bool cold_metadata = false;
    size_t with_flash = 0;  // the first chunkds have a second disk, /flash
};

enum class Kind : uint8_t { metad, chunkd, client };

// The troubles' excuses. The first two count for the process that it hits, the
// others for everybody.
enum Excuse : uint8_t {
    kEnds = 1,     // the daemon may end itself, saying why; it is started again
    kRefuses = 2,  // it may do so at every start: its directory is of no use any more
    kSilence = 4,  // clients may be silent for longer than a session lives, although no way is cut
    kNoRoom = 8,   // programs may get ENOSPC, and lose what they have not synced
    kRots = 16,    // a block that nobody reads may be bad, and is found when it is read
    kWentOn =
        32,  // a chunk may have gone on without what no commit had named: that write-back fails
    kWrongClock = 64,  // by up to an hour each: times may differ from those shown, and go back
};

// Process is large on purpose: it is the one record of a program of any kind, across its starts.
struct Process {
    Kind kind = Kind::metad;
    ProcessId id = 0;
    std::string name;
    std::unique_ptr<SimDisk> disk;        // servers
    std::unique_ptr<SimDisk> cache_disk;  // some clients
    std::unique_ptr<SimSqliteVfs> sqlite;
    auth::Tokens key_file;                                 // it survives everything
    std::function<void(chunkd::ChunkdConfig&)> configure;  // at each start; may be empty
    std::string history_file;                              // of a metad; on `disk`
    ClockSkew skew;
    Nanos step_cost = 0;                      // of SimSqliteVfs::kSteps instructions
    Nanos sync_cost = 0;                      // of one sync of its disk
    Nanos cold_read_cost = 2 * kMillisecond;  // see SimDisk::evict
    SimLoop* loop = nullptr;                  // null: not running
    std::unique_ptr<Transport> transport;
    std::unique_ptr<SimSideWork> side;
    std::unique_ptr<metad::MetadServer> metad;
    std::unique_ptr<chunkd::ChunkdServer> chunkd;
    std::unique_ptr<client::Vfs> vfs;
    bool up = false;          // servers: start() has succeeded
    bool power_lost = false;  // its disk has failed in the middle of a change
    bool gone = false;        // for good: it is not started again
    bool has_lied = false;    // its disk, about syncs: blocks may be bad until they are read
    uint8_t excuses = 0;      // of Excuse
    struct Refusal {          // when it ended itself last
        std::string text;
        uint64_t start = 0;  // its number
    } refusal;
    bool started = false;      // clients: start() was answered
    uint64_t epoch = 0;        // clients: raised when unsynced data may be lost
    struct Lost {              // clients: at the last look
        uint64_t counted = 0;  // sessions, and writes for want of room
        uint64_t writes = 0;
    } lost;
    uint64_t starts = 0;
    std::map<int32_t, client::ThreadState> threads;  // clients: of the programs that say it
    Nanos started_at = 0, crashed_at = 0;
    struct Guard {  // of a client that a test has added; all are set, or none
        std::function<void(client::ClientOptions&)> configure;
        Task start;     // on the loop, instead of Vfs::start()
        Task on_crash;  // while `vfs` still exists
    } guard;
};

class Cluster {
public:
    static constexpr Nanos kStepCost = 20 * kMicrosecond;  // about what is measured on large tables

    Cluster(uint64_t seed, const Shape& shape);
    ~Cluster();
    Cluster(const Cluster&) = delete;
    Cluster& operator=(const Cluster&) = delete;

    World world;
    SimNetwork network;

    std::vector<std::unique_ptr<Process>>& processes() { return processes_; }
    Process& metad(size_t i) { return *processes_[i]; }
    Process& chunkd(size_t i) { return *processes_[shape_.metads + i]; }
    Process& client(size_t i) { return *processes_[shape_.metads + shape_.chunkds + i]; }
    size_t chunkds() const { return shape_.chunkds; }
    size_t clients() const { return shape_.clients; }
    size_t living_chunkds() const;  // that are not gone for good
    Process* of(uint64_t id);       // null: nobody
    std::vector<std::string> metad_addresses() const;

    // One beyond clients(), which is not started yet.
    Process& add_client(const std::string& name, Process::Guard guard);
    void start(Process& process);
    // power: the machine loses power; else only the process dies.
    void crash(Process& process, bool power);
    void pause(Process& process);
    void resume(Process& process);
    // The leader's server, null if nobody is ready.
    metad::MetadServer* leader();

    const Shape& shape() const { return shape_; }
    bool has_keys() const { return shape_.keys; }
    // The world runs until a leader has answered.
    ApiAnswer order(const ApiRequest& request);
    auth::Token make_token(const Json& arguments);  // likewise, of POST /tokens

    // A machine's power failed by itself (SimDisk::fail_power_after): to crash it, from an event.
    void on_power_lost(std::function<void(Process&)> hook) { power_lost_ = std::move(hook); }
    // A daemon that is excused ended itself: to crash it, from an event.
    void on_ended(std::function<void(Process&)> hook) { ended_ = std::move(hook); }

    uint8_t excuses = 0;                       // of everybody, until the end of the run
    Nanos may_end_until = INT64_MAX;           // kEnds counts for so long
    std::map<ProcessId, Nanos> hung_up_until;  // its connections were ended, and it is cut off
    // Checkers insist on these in this run: see the rows of the table with an open defect.
    bool sessions_must_live = false;
    bool data_must_be_answered = false;
    bool removals_must_be_known = false;
    bool copies_must_stay = false;  // nothing fails, and copies only move
    bool codes = false;             // a policy ec:K+M is set
    // For checks that read a daemon's state. They do not count if their read meets a disk fault.
    void inspect(const Task& checks);
    void fail(const std::string& what);
    const std::string& violation() const { return violation_; }
    uint64_t crashes() const { return crashes_; }

private:
    void hand_out_keys();
    void make_volumes();
    template <typename Ring, typename... More>
    std::shared_ptr<Ring> read_key_file(Process& process, More... more);
    void start_metad(Process& process);
    void start_chunkd(Process& process);
    void start_client(Process& process);
    void ended_itself(Process& process, const Status& why);

    void add(Kind kind, ProcessId id, const std::string& name);

    Prng random_;
    const uint64_t seed_;
    const Shape shape_;
    std::vector<std::unique_ptr<SimLoop>> loops_;  // also of dead processes: timers name them
    std::vector<std::unique_ptr<Transport>> old_transports_;
    std::vector<std::unique_ptr<Process>> processes_;
    std::function<void(Process&)> power_lost_;
    std::function<void(Process&)> ended_;
    std::string violation_;
    uint64_t daemons_ended_ = 0;
    uint64_t crashes_ = 0;
};

}  // namespace lumeofs::sim
