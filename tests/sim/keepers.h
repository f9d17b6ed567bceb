// SPDX-License-Identifier: Apache-2.0
// Keepers: programs that use snapshots, quotas and the trash, one of each kind on each client.
//
//   Diarist      writes a rising number into two open files in turn, and moves one out and in again
//   Snapshotter  takes snapshots of the root or of the diaries. Each must have what was answered
//                before, nothing that was begun after, both files at one moment, and must show the
//                same to both clients until it is removed (I18). The actors' files are in it, too
//   Filler       runs into a quota of bytes and one of inodes; the leader's sums are watched (I22)
//   Borrower     competes for the inodes of a quota that are lent to mounts (I22)
//   Trasher      removes files, and restores them or keeps them open while they are purged (I23)
//   Depositor    writes without syncing through long outages, and finds all its data again (R4)
//   Claimer, Publisher and Overwriter check when changes are committed: see commit_book.h
//
// single-thread: the simulation.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "tests/sim/commit_book.h"
#include "tests/sim/deployers.h"
#include "tests/sim/loaders.h"
#include "tests/sim/pollers.h"
#include "tests/sim/stripers.h"
#include "tests/sim/workload.h"

namespace lumeofs::sim {

// The knowledge that outlives the clients.
struct Kept {
    struct Diary {
        uint64_t begun = 0;     // the number that is being written
        uint64_t answered = 0;  // in both files; 0: not yet in this round
        uint64_t rounds = 0;
        uint64_t moves = 0;  // odd: the second file is away
        // These count once an fsync of this round has shown that nothing was lost.
        std::string doubt;
    };
    struct Snapshot {
        std::string path;
        size_t owner = 0;
        std::string seen = {};  // "": nobody has read it yet
        bool going = false;
    };
    std::array<Diary, kClients> diaries;
    std::vector<std::shared_ptr<Snapshot>> snapshots;
    std::string last_removed;                          // the path of a snapshot
    std::array<uint64_t, kClients> last_deposit = {};  // the newest name in each inbox
    InodeId quota;                                     // its account, once both limits are set
    uint64_t quota_bytes = 0;                          // its limit
    std::map<InodeId, std::set<size_t>> visitors;  // the clients that have asked about a directory
    struct Loans {
        InodeId account;  // once its limit is set
        bool was_forfeited = false;
    };
    Loans loans;
    CommitBook commits;
    DeployBook deploys;
};

// Common steps.
class Keeper : public Program {
protected:
    Keeper(Cluster& cluster, size_t client, Prng random, Kept& kept, const char* kind);

    using AtDirectory = std::function<void(InodeId)>;
    // It is durable, and may be there.
    void make_directory(InodeId parent, const std::string& name, const AtDirectory& next);
    // In the root, and private to nobody. Until it is so, the round ends here.
    void share_directory(const std::string& name, const AtDirectory& next);
    void set_rule(InodeId dir, std::string_view name, std::string_view value, const Task& next);
    void open_or_create(InodeId dir,
                        const std::string& name,
                        const std::function<void(client::Opened)>& next);
    void find(const std::string& path, client::Done<client::Attr> done);
    // The error is that of the open or of the read.
    void read_file(InodeId ino, client::DataRange range, const client::Done<Bytes>& done);
    void list(InodeId dir, const client::Done<client::DirPage>& done);  // its first page
    void close(client::HandleId& handle);                               // if it is open

    Kept& kept_;
};

std::unique_ptr<Program> make_diarist(Cluster& cluster, size_t client, Prng random, Kept& kept);
std::unique_ptr<Program> make_snapshotter(Cluster& cluster, size_t client, Prng random, Kept& kept);
std::unique_ptr<Program> make_depositor(
    Cluster& cluster, size_t client, Prng random, Kept& kept, const Shared& shared);

std::unique_ptr<Program> make_appender(Cluster& cluster, size_t client, Prng random, Kept& kept);

std::unique_ptr<Program> make_borrower(
    Cluster& cluster, size_t client, Prng random, Kept& kept, bool of_group);
void watch_loans(Cluster& cluster, Kept::Loans& loans);

using MakeCommitChecker = std::unique_ptr<Program>(Cluster& cluster,
                                                   size_t client,
                                                   Prng random,
                                                   Kept& kept,
                                                   const Shared& shared,
                                                   client::Deferred mode);
MakeCommitChecker make_claimer, make_publisher, make_overwriter;

class Keepers {
public:
    Keepers(Cluster& cluster, const Shared& shared, uint64_t seed)
        : cluster_(cluster), shared_(shared), seed_(seed), random_(Prng(seed).fork("keepers")) {}

    void tick();
    void finish() { finishing_ = true; }
    std::string unfinished() const;  // "": all have ended

private:
    struct Host {
        uint64_t start = 0;
        std::vector<std::unique_ptr<Program>> programs;
    };
    void start_programs(size_t client);
    void watch_quota();

    Cluster& cluster_;
    const Shared& shared_;
    const uint64_t seed_;
    Prng random_;
    Kept kept_;
    StripeBook stripes_;
    SpoolBook spools_;
    DataSets data_sets_;
    bool finishing_ = false;
    std::vector<Host> hosts_ = std::vector<Host>(cluster_.clients());
};

}  // namespace lumeofs::sim
