// SPDX-License-Identifier: Apache-2.0
// ChunkdServer: the contents page of lumeofs-chunkd. Everything runs on one loop, in this order:
//
//   start  lock and identity -> store (at once if the cluster is known, else after the first
//          registration names it) -> listen -> register with metad -> driver -> heartbeats
//          -> the same for each further volume (service/tenant.h)
//   stop   driver (nothing is served any more) -> store flushed -> goodbye to metad -> links closed
//
// Until it is registered every request is answered unavailable; until a heartbeat was answered it
// has no node lease and serves nothing (I10). A heartbeat that metad refuses (this start is not
// known) begins the next start in place: another incarnation, everything settled again. Several can
// live in one process (embedded mode, the simulator): no globals. single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "chunkd/config.h"
#include "chunkd/live_settings.h"
#include "chunkd/metads_file.h"
#include "chunkd/replication/base/context.h"
#include "chunkd/service/disks_file.h"
#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/env/encryption_gate.h"
#include "common/env/file_system.h"
#include "common/env/loop.h"
#include "common/env/request_stats.h"
#include "common/env/transport.h"

namespace lumeofs {
class Lanes;
class RpcServer;
struct RpcServerEvents;
struct ShutdownLimits;
namespace auth {
class TokenKeys;
}
namespace replication {
class Driver;
}
}  // namespace lumeofs

namespace lumeofs::chunkd {

class AdminService;
class Admission;
class DiskManager;
class NodeIdentity;
class Standings;
class Tenant;
class Tenants;
class Upkeep;

struct ChunkdEnv {
    Loop& loop;
    FileSystem& fs;
    Transport& transport;
    uint64_t seed = 0;  // from the system's random source; the simulator's is its own
    std::function<void(const Status&)> on_failure;  // the process must end with this error
    HttpCompanion* http = nullptr;
    std::shared_ptr<auth::TokenKeys> keys = {};  // those of the transport; null: in clear
    std::shared_ptr<EncryptionGate> encryption = std::make_shared<EncryptionGate>();
};

class ChunkdServer {
public:
    ChunkdServer(const ChunkdEnv& env, const ChunkdConfig& config);
    ~ChunkdServer();
    ChunkdServer(const ChunkdServer&) = delete;
    ChunkdServer& operator=(const ChunkdServer&) = delete;

    // config: a data directory is foreign or missing, an address cannot be listened on. busy:
    // another chunkd runs on it. corrupt, io: damage.
    Status start();
    // The first part of start(), alone: for a tool that reads the disks while no chunkd runs.
    Status open_disks();
    // Before a clean stop at a host shutdown: see common/admin/shutdown_wait.h.
    void await_mounts(ShutdownLimits limits, Task done);
    // Clean stop; `done` (may be empty) when metad knows or half a second later. The object may be
    // destroyed at any time instead: that is a crash.
    void stop(std::function<void()> done);

    // For status, tests and the simulator's checkers. driver() and store(): null
    // before the store is open.
    replication::Driver* driver(uint32_t group = 0);
    store::ChunkStore* store() { return store_.get(); }
    const std::string& address() const;
    bool serving(uint32_t group = 0);
    Incarnation incarnation() const;

private:
    std::vector<std::string> store_dirs() const;
    Status open_store();
    void manage_disks();
    RpcServerEvents door();
    Status listen();
    Status start_http();
    std::unique_ptr<Tenant> make_tenant(uint32_t group, Loop& loop, Transport& transport);
    Tenant* tenant(uint32_t group);
    void for_each_tenant(const std::function<void(Tenant&)>& visit);
    std::unique_ptr<wire::Standing> obeyed(uint32_t group) const;
    bool registered(uint32_t group, const wire::RegisterReplyT& reply);
    bool beaten(uint32_t group, const wire::HeartbeatReplyT& reply);
    void learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes,
               const wire::VolumeListT* volumes);
    std::function<void(const std::string&, View)> save_later();
    void begin_upkeep();
    Hello hello() const;
    void stop_serving();
    void fail(const Status& status);

    ChunkdEnv env_;
    ChunkdConfig config_;
    DisksFile disks_at_start_;
    LiveSettings settings_{config_.settings};
    MetadsFile metads_file_{env_.fs, config_.metads_file};
    Prng prng_;
    RequestStats requests_;
    bool stopped_ = false;
    std::map<uint64_t, Nanos> copying_until_;  // metads that share this server's repair budget
    std::unique_ptr<NodeIdentity> identity_;
    std::unique_ptr<Standings> standings_;
    std::unique_ptr<store::ChunkStore> store_;
    const std::shared_ptr<replication::ReplicationStats> stats_;
    const std::unique_ptr<Lanes> lanes_;
    const std::unique_ptr<Admission> admission_;
    std::unique_ptr<Tenant> first_;  // of group 0, which speaks for the cluster
    std::unique_ptr<Tenants> others_;
    std::unique_ptr<RpcServer> server_;
    std::unique_ptr<Upkeep> upkeep_;
    std::unique_ptr<DiskManager> disks_;
    std::unique_ptr<AdminService> admin_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::chunkd
