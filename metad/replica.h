// SPDX-License-Identifier: Apache-2.0
// Replica: this metad's part in one group: the database, consensus, and what it does when it leads.
//
//   start   state machine (SQLite) -> consensus (log, vote) -> services -> raft
//   stop    raft -> services -> consensus -> state machine
// single-thread: the loop.
#pragma once

#include "common/rpc/server.h"
#include "metad/admin/admin_service.h"
#include "metad/consensus/driver.h"
#include "metad/server.h"

namespace lumeofs::backup {
class Keeper;
}

namespace lumeofs::metad {

// The process, as all of its replicas have it.
struct Shelter {
    const MetadEnv& env;
    const MetadConfig& config;
    BallastedFiles& files;
    Prng& prng;
    std::function<Hello()> hello;
};

class Replica {
public:
    struct Place {
        Loop& loop;
        Transport& way;
        std::vector<raft::Member> peers;
        // Of a volume:
        uint32_t group = 0;
        bool founds = true;
        consensus::Neighbours* neighbours = nullptr;
        std::shared_ptr<ClusterView> cluster = {};
        std::function<Status()> on_put_back = {};
        HistoryFile* history = nullptr;  // of group 0
    };

    Replica(const Shelter& shelter, Place place);
    ~Replica();

    Status open_state();
    Status open();  // the rest
    // Requests come through `door`, which must go before this object does.
    void start(RpcServer& door);
    void on_request(RpcPeer& peer, RpcRequest request);
    void on_push(RpcPeer& peer, const RpcPush& push);
    // Its checkpoints go by it, too.
    void use_disk(DiskRoom disk);
    void checkpoint_if_due(const DiskRoom& disk);

    StateMachine& state() { return *state_; }
    consensus::RaftDriver& raft() { return *raft_; }
    MetadService& service() { return *service_; }
    AdminService& admin() { return *admin_; }
    const Place& place() const { return place_; }
    bool writes_backup() const;

private:
    void state_unreadable(const Status& why);
    std::string state_file() const { return dir_ + "/state/metad.db"; }
    std::string suspect_file() const { return dir_ + "/state/suspect"; }
    Status open_raft();
    Status keep_last_state();
    void open_admin();

    const Shelter shelter_;
    const MetadEnv& env_ = shelter_.env;
    const MetadConfig& config_ = shelter_.config;
    BallastedFiles& files_ = shelter_.files;
    Place place_;
    const std::string dir_;
    std::unique_ptr<StateMachine> state_;
    std::unique_ptr<consensus::RaftDriver> raft_;
    std::unique_ptr<MetadService> service_;
    std::unique_ptr<AdminService> admin_;
    std::unique_ptr<backup::Keeper> backups_;
    Timer cold_timer_{place_.loop};
};

uint32_t ticks(Nanos time);
inline constexpr uint64_t kCheckpointBytes = uint64_t{64} << 20;

}  // namespace lumeofs::metad
