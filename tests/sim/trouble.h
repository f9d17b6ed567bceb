// SPDX-License-Identifier: Apache-2.0
// All that goes wrong in a run. kinds() (trouble_kinds.cc) is the table: a kind of trouble is one
// row and one function that makes it happen once, at a moment that the seed chooses; it ends by
// itself or with everything else, in heal().
//
// Trouble is large on purpose: each kind is a method, and all share one die and one damaged disk.
//
// Each run has a few kinds, by its seed; some come seldom, and some only where they are asked for.
// One disk at a time is lost or damaged, and the next only after everything was healthy again: that
// is what the guarantees promise to bear. single-thread: the simulation.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/admin/api.h"
#include "common/base/prng.h"
#include "tests/sim/checkers.h"
#include "tests/sim/workload.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

// `--faults WORD,…`: kinds that every run has; -WORD: that none has; -all: only
// those that are named.
struct Wishes {
    std::vector<std::string> forced, forbidden;
    static bool parse(const std::string& text, Wishes* wishes);  // false: no such kind
    bool empty() const { return forced.empty() && forbidden.empty(); }
    bool forces(const std::string& name) const;
    bool forbids(const std::string& name) const;
};

class Trouble {
public:
    struct Row {
        const char* name;
        int one_in;    // runs has it, by a die of its own; or one of the two below
        bool lasting;  // once, from the beginning; else again and again
        void (Trouble::*begin)();
        uint8_t excuses;  // of Excuse
    };
    static constexpr int kUsual = 0;   // the seed chooses some of these
    static constexpr int kAlone = -1;  // to be asked for, with nothing else that disturbs it
    static const std::vector<Row>& kinds();
    static std::vector<Row> with_programs(std::vector<Row> faults);
    // How many chunkds the run has.
    static size_t chunkds(uint64_t seed, const Wishes& wishes);
    // Its cluster format: 4 in one run of eight.
    static uint32_t format(uint64_t seed, const Wishes& wishes);

    Trouble(Cluster& cluster,
            Checkers& checkers,
            uint64_t seed,
            const Wishes& wishes,
            Shared& shared,
            std::function<void(Process&)> client_died);

    void begin();    // chooses the kinds of this run
    void tick();     // maybe the next one happens
    void heal();     // everything ends; whoever can is started
    void operate();  // what the person does who looks after the cluster
    bool restores() const { return restores_; }
    uint64_t fired() const { return fired_; }
    Nanos lasts_until() const { return lasts_until_; }  // what has begun needs so long to show

private:
    static constexpr uint64_t kPlenty = uint64_t{64} << 30;  // of a disk with room

    // --- kinds: processes and links (trouble_kinds.cc)
    void kill();
    void power_cut();
    void power_fails();
    void blackout();
    void pause();
    void pause_leader();
    void leader_and_client();
    void host_loss();
    void cut_with_leader();
    void lose_host(Process& mount);
    void isolate_with_leader(const Process& mount);
    void cut_pair();
    void cut_one();
    void cut_halves();
    void cut_servers();
    void cut_from_chunkd();
    void cut_from_chunkds();
    void cut_from_metads();
    void reset();
    void spikes();
    void late_frames();
    void lost_frames();
    void raft_frames();
    void slow_links();
    void black_hole();
    void slow_disk();
    void slow_processor();
    void wall_clock();
    void dead_for_good();
    void leave_group();
    void long_life();

    void stopped_chunkds();
    void one_chunkd_away();
    void forged_read();
    void sparse_file();
    void client_sleeps();
    void clones();
    void snapshots();
    void quotas();
    void owner_quotas();
    void trash();
    void stripers();
    void appenders();
    void pollers();
    void loaders();
    void only_sharers();
    void only_keepers();
    void publishers();
    void only_publishers();
    void deployers();
    void maintenance();
    void lockers();
    void only_lockers();
    void namers();
    void only_namers();
    void kill_namers();
    void cut_namers();
    void outages();
    void restore() { restores_ = true; }
    bool has_room() const;
    void sessions_must_live() { cluster_.sessions_must_live = true; }
    void removals_must_be_known() { cluster_.removals_must_be_known = true; }

    // --- kinds: disks (trouble_disks.cc)
    void disk_error();
    void disk_full();
    void chunkd_full();
    void no_room();
    void lose_store();
    void empty_metad();
    void empty_chunkd();
    void older_metad();
    void older_chunkd();
    void damage_metad();
    void rot_metad();
    void damage_db_wal();
    void damage_log_end();
    void wrong_row();
    void bad_sector();
    void damage_chunkd();
    void rot();
    void lying_disk();

    // --- kinds: administrators (trouble_orders.cc)
    void orders();
    void only_moves();
    void coding();
    void rotations();
    void ask(const ApiRequest& request);

    // --- kinds: storage classes (trouble_classes.cc)
    void classes();
    void flash_full();
    void lose_flash();
    void often_calm();
    Process& chunkd_with_flash();
    void look_after_flash();

    // --- what they are made of (trouble.cc)
    Process& any();  // whom trouble may hit
    Process& server();
    Process& chunkd() { return cluster_.chunkd(random_.below(cluster_.chunkds())); }
    Process& metad() { return cluster_.metad(random_.below(kMetads)); }
    Process& client() { return cluster_.client(random_.below(cluster_.clients())); }
    Process* leading();  // null: nobody
    void crash(Process& process, bool power);
    void hold(Process& process, Nanos time);
    void part(const std::vector<ProcessId>& left,
              const std::vector<ProcessId>& right,
              Nanos time,
              bool one_way);
    void hang_up(ProcessId client);
    void later(Nanos delay, std::function<void()> what);  // unless everything was healed meanwhile
    Nanos downtime();
    Nanos some_seconds();
    bool may_damage(Process& process);
    void watch_last_copies();
    void empty(Process& process, const std::string& dir);
    void damage_file(Process& process);
    void older_image(Process& process);
    void ended(Process& process);
    void excuse(Process& process) { process.excuses |= now_->excuses; }

    Cluster& cluster_;
    Checkers& checkers_;
    const Wishes wishes_;
    Shared& shared_;
    const uint64_t seed_;
    Prng random_;
    const std::function<void(Process&)> client_died_;
    std::vector<const Row*> chosen_;
    const Row* now_ = nullptr;  // that begins
    Nanos next_ = 0;
    Nanos gap_max_ = 0;
    bool quick_ = false;       // whoever dies is mostly back at once
    bool clients_too_ = true;  // else nothing happens to clients and their links
    bool healing_ = false;
    bool restores_ = false;
    std::array<bool, kMetads> outside_ = {};  // was no member, and has no vote yet
    Process* damaged_ = nullptr;              // the one whose disk was lost or damaged last
    Nanos damaged_at_ = 0;
    // Damage at home is met when somebody reads there, maybe never: one chunkd in a run has it.
    Process* damaged_at_home_ = nullptr;
    Process* full_ = nullptr;  // the metad whose disk has no room
    Process* full_chunkd_ = nullptr;
    Process* rotten_ = nullptr;  // the one whose chunks rot, until the end
    Process* lying_ = nullptr;
    std::map<uint64_t, std::shared_ptr<const SimDisk::Image>> images_;  // by process, taken earlier
    uint64_t fired_ = 0;
    Nanos lasts_until_ = 0;
};

}  // namespace lumeofs::sim
