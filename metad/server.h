// SPDX-License-Identifier: Apache-2.0
// MetadServer: the contents page of lumeofs-metad. Everything runs on one loop, in this order:
//
//   start   room -> the replica of group 0 (replica.h) -> listen -> its raft -> the other volumes
//   stop    listen ends -> the other volumes -> the replica of group 0
//
// Several can live in one process (embedded mode, the simulator): no globals.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/base/prng.h"
#include "common/env/ballasted_files.h"
#include "common/env/encryption_gate.h"
#include "common/env/shutdown_limits.h"
#include "common/env/side_work.h"
#include "common/env/transport.h"
#include "metad/config.h"
#include "metad/history_file.h"
#include "metad/leader/disk_room.h"

namespace lumeofs {
class Lanes;
class Router;
class RpcServer;
struct RpcServerEvents;
namespace auth {
class ClusterKeys;
}
namespace consensus {
class RaftDriver;
}
}  // namespace lumeofs

namespace lumeofs::metad {

class MetadService;
class Porter;
class Replica;
class StateMachine;
class Volumes;

struct MetadEnv {
    Loop& loop;
    FileSystem& fs;
    Transport& transport;
    uint64_t seed = 0;       // from the system's random source; the simulator's is its own
    std::string sqlite_vfs;  // "" = the system's
    bool in_memory = false;  // the database only lives in memory and is rebuilt from the log
    // The process must end with this error; of nospc it may begin anew when there is room.
    std::function<void(const Status&)> on_failure;
    // The state cannot be read, and somebody is in the middle of an answer that may rest on it:
    // from this call on nothing may leave the process, nor reach its disks. It ends there.
    std::function<void(const Status&)> on_unreadable_state;
    SideWork* side = nullptr;  // null: long work is done on the loop
    HttpCompanion* http = nullptr;
    std::shared_ptr<auth::ClusterKeys> keys = {};  // those of the transport; null: in clear
    std::shared_ptr<EncryptionGate> encryption = std::make_shared<EncryptionGate>();
};

class MetadServer {
public:
    MetadServer(const MetadEnv& env, const MetadConfig& config);
    ~MetadServer();
    MetadServer(const MetadServer&) = delete;
    MetadServer& operator=(const MetadServer&) = delete;

    // config: the data directory is foreign, an address cannot be listened on. corrupt: damage.
    // nospc: the disk is full, and this can begin as soon as there is room.
    // again: the directory has another history or lacks the required encryption, and this can begin
    // once the right disk is mounted.
    // `free_port` is called before it listens.
    Status start(const std::function<void()>& free_port = [] {});
    // Before a clean stop at a host shutdown: see common/admin/shutdown_wait.h.
    void await_mounts(ShutdownLimits limits, Task done);
    // Before a clean stop: a leader hands over, so that nobody waits for an election.
    void step_aside(std::function<void()> done);
    void stop();
    void set_exports(const ExportRules& rules);

    // For status, tests and the simulator's checkers; valid between start() and stop().
    // Of group 0.
    StateMachine& state() const;
    consensus::RaftDriver& raft();
    MetadService& service();
    Replica* replica(uint32_t group);  // null: none is open
    Router& admin();
    std::string state_line();  // for people; at any time

private:
    Status open_ballast();
    Status check_key() const;
    Status check_restore() const;
    RpcServerEvents door(std::function<bool()> leads);
    Status listen();
    void listen_on_vip();
    void note_peers();
    Status start_http();
    Hello own_hello() const;
    Status find_directory();
    Status measure_disk();
    void use_disk();
    void for_each_replica(const std::function<void(Replica&)>& visit);

    MetadEnv env_;
    MetadConfig config_;
    BallastedFiles files_;  // of data_dir
    HistoryFile history_{env_.fs, config_};
    Prng prng_;
    std::unique_ptr<FileLock> lock_;  // of data_dir, longer than anything in it is open
    std::unique_ptr<Replica> first_;  // of group 0
    std::unique_ptr<Volumes> volumes_;
    std::unique_ptr<RpcServer> server_;
    std::unique_ptr<Porter> porter_;  // with keys
    Timer checkpoint_timer_;
    Timer aside_timer_;
    const std::unique_ptr<Lanes> lanes_;
    Timer vip_timer_{env_.loop};
    Timer peers_timer_{env_.loop};
    DiskRoom disk_;
    bool was_low_ = false;
};

}  // namespace lumeofs::metad
