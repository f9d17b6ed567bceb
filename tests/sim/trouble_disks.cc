// SPDX-License-Identifier: Apache-2.0
// The kinds of trouble with disks: calls that fail, no room, and directories that are not what
// their daemon left: emptied, an older image, one file of them damaged.
#include <cctype>
#include <iterator>
#include <utility>

#include "common/base/log.h"
#include "metad/consensus/driver.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/state_machine.h"
#include "tests/sim/trouble.h"
#include "tests/support/world/stripes.h"

namespace lumeofs::sim {
namespace {

constexpr const char* kDatabase = "/data/state/metad.db";

// The last page with contents of the newest segment of the Raft log.
void blank_log_end(SimDisk& disk) {
    std::string newest;
    for (const std::string& path : disk.files()) {
        if (path.starts_with("/data/raft/log/") && path.ends_with(".seg")) newest = path;
    }
    auto file = disk.open(newest, {.read_only = true});
    if (!file.is_ok()) return;
    Bytes page(4096);
    const Bytes zeros(page.size());
    for (uint64_t at = disk.size_of(newest); at >= page.size();) {
        at -= page.size();
        if (!(*file)->read_at(at, page).is_ok() || page == zeros) continue;
        return disk.blank(newest, at);
    }
}

}  // namespace

// The others never lost anything, so the same disk may fail again; another one only when all copies
// are there again. Nobody knows that for one that rots, or whose data was damaged: what it holds is
// looked at when it is read.
bool Trouble::may_damage(Process& process) {
    if (process.gone || (rotten_ != nullptr && rotten_ != &process)) return false;
    if (lying_ != nullptr && lying_ != &process) return false;  // its damage does not show yet
    const bool elsewhere = damaged_at_home_ != nullptr && damaged_at_home_ != &process;
    if (process.kind == Kind::chunkd && elsewhere) return false;
    if (full_ != nullptr && process.kind == Kind::metad) return false;
    // Where the others stand still for longer than anybody waits for them, its copies are the last.
    for (size_t i = 0; process.kind == Kind::chunkd && i < cluster_.chunkds(); ++i) {
        const Process& other = cluster_.chunkd(i);
        if (&other != &process && other.loop != nullptr && other.loop->paused()) return false;
    }
    if (damaged_ != nullptr && damaged_ != &process) {
        if (!checkers_.unrest().empty()) return false;
        if (!stripes_can_lose(cluster_, cluster_.leader()->state(), NodeId{process.id}))
            return false;
    }
    damaged_ = &process;
    damaged_at_ = cluster_.world.now();
    return true;
}

// docs/design/DATA.md, "Detecting loss": one chunkd has lost a part, and another one, which has
// ended before that was repaired, stays away for 30 s.
void Trouble::watch_last_copies() {
    constexpr Nanos kAway = 30 * kSecond;
    if (damaged_ == nullptr || damaged_->kind != Kind::chunkd) return;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        const Process& other = cluster_.chunkd(i);
        if (&other == damaged_ || other.loop != nullptr || other.gone) continue;
        if (other.crashed_at < damaged_at_ + kAway &&
            cluster_.world.now() - other.crashed_at >= kAway)
            cluster_.excuses |= kWentOn;
    }
}

// --- calls that fail ----------------------------------------------------------------------------

// One call, or a few in a row; SQLite's too.
void Trouble::disk_error() {
    constexpr DiskOp kOps[] = {DiskOp::read,
                               DiskOp::write,
                               DiskOp::sync,
                               DiskOp::truncate,
                               DiskOp::allocate,
                               DiskOp::create,
                               DiskOp::rename,
                               DiskOp::remove,
                               DiskOp::sync_dir,
                               DiskOp::space};
    Process& process = server();
    if (process.loop == nullptr || !process.up || process.power_lost) return;
    const DiskOp op = kOps[random_.below(std::size(kOps))];
    const Errc error = random_.chance(1, 3) ? Errc::nospc : Errc::io;
    LFS_LOG(debug, "{}: disk operation {} will fail", process.name, static_cast<int>(op));
    excuse(process);
    process.disk->inject({op, "", error, random_.below(20), random_.between(1, 3)});
}

// Other programs take all that is left at one metad. It goes on with what it has kept; half of
// the times that is gone too, and it ends and comes back when there is room. The others have
// enough, and no program may notice: so never while another one is being replaced, or anybody
// still thinks that it is full.
void Trouble::disk_full() {
    if (full_ != nullptr || (damaged_ != nullptr && !checkers_.unrest().empty())) return;
    for (size_t i = 0; i < kMetads; ++i) {
        const Process& process = cluster_.metad(i);
        if (process.loop == nullptr || !process.up) return;
        for (const ConsensusStatus::Member& member : process.metad->raft().status().members) {
            if (member.disk_full) return;
        }
    }
    full_ = &metad();
    const bool to_the_end = random_.chance(1, 2);
    if (to_the_end) excuse(*full_);
    LFS_LOG(
        debug, "{}: the disk is full{}", full_->name, to_the_end ? ", and nothing is kept" : "");
    full_->disk->set_capacity(to_the_end ? 0 : full_->disk->used_bytes());
    const Nanos time = some_seconds();
    later(time, [this] { full_->disk->set_capacity(kPlenty); });
    later(time + 5 * kSecond, [this] { full_ = nullptr; });  // who was full has said that he is not
}

// The same at one chunkd, which goes on. With others dead too few have room, and programs hear of
// it.
void Trouble::chunkd_full() {
    Process& process = chunkd();
    if (full_chunkd_ != nullptr || cluster_.living_chunkds() <= 3 || !process.up) return;
    // One that has never registered cannot write down its cluster, and says so and ends.
    if (!process.chunkd->driver()) return;
    full_chunkd_ = &process;
    LFS_LOG(debug, "{}: the disk is full", full_chunkd_->name);
    full_chunkd_->disk->set_capacity(full_chunkd_->disk->used_bytes());
    later(static_cast<Nanos>(random_.below(uint64_t{10} * kSecond)),
          [this] { std::exchange(full_chunkd_, nullptr)->disk->set_capacity(kPlenty); });
}

// The same at some of all servers at once. Programs get ENOSPC, and what they did not sync is lost.
// The leader looks for a metad with room, so none is replaced meanwhile.
void Trouble::no_room() {
    if (full_ != nullptr || (damaged_ != nullptr && !checkers_.unrest().empty())) return;
    full_ = &metad();
    const Nanos time = some_seconds();
    for (size_t i = 0; i < kMetads + cluster_.chunkds(); ++i) {
        Process& process = *cluster_.processes()[i];
        if (random_.chance(1, 2)) continue;
        excuse(process);
        LFS_LOG(debug, "{}: the disk is full", process.name);
        process.disk->set_capacity(random_.chance(1, 4) ? 0 : process.disk->used_bytes());
        later(time, [&process] { process.disk->set_capacity(kPlenty); });
    }
    later(time + 5 * kSecond, [this] { full_ = nullptr; });
}

// --- directories that are not what they were

void Trouble::empty(Process& process, const std::string& dir) {
    if (process.loop == nullptr || !may_damage(process)) return;
    excuse(process);
    crash(process, true);
    process.disk->lose_tree(dir);
    LFS_LOG(debug, "{} has lost {}", process.name, dir);
}

// The node still knows who it is and comes back without a chunk.
void Trouble::lose_store() { empty(chunkd(), "/data/store"); }
void Trouble::empty_metad() { empty(metad(), "/data"); }
void Trouble::empty_chunkd() { empty(chunkd(), "/data"); }

// The first time it is made, later the node wakes up with it.
void Trouble::older_image(Process& process) {
    if (process.loop == nullptr || process.power_lost) return;
    auto& image = images_[process.id];
    if (!image) {
        image = process.disk->image();
        return;
    }
    if (!may_damage(process)) return;
    excuse(process);
    crash(process, true);
    process.disk->restore(*image);
    LFS_LOG(debug, "{} has an older disk", process.name);
}

// Only where the others know what it had, which is what the guarantees promise: all are members
// that follow one leader, and it is back at once.
void Trouble::older_metad() {
    const Process* leader = leading();
    if (leader == nullptr) return;
    for (const ConsensusStatus::Member& one : leader->metad->raft().status().members) {
        if (one.learner || one.came_back_empty || one.silent_for > kSecond) return;
    }
    for (size_t i = 0; i < kMetads; ++i) {
        const Process& one = cluster_.metad(i);
        if (one.loop == nullptr || !one.up || one.power_lost || one.loop->paused()) return;
        if (one.metad->raft().term() != leader->metad->raft().term()) return;
        // The leader may not have noticed a partition yet.
        if (cluster_.network.is_blocked(leader->id, one.id) ||
            cluster_.network.is_blocked(one.id, leader->id))
            return;
    }
    Process& process = metad();
    older_image(process);
    if (process.loop == nullptr) cluster_.start(process);
}

void Trouble::older_chunkd() { older_image(chunkd()); }

// One file, of whatever kind: gone, zeros, cut short, or some bits.
void Trouble::damage_file(Process& process) {
    if (process.loop == nullptr || !may_damage(process)) return;
    excuse(process);
    crash(process, true);
    SimDisk& disk = *process.disk;
    std::map<std::string, std::vector<std::string>> kinds;  // by directory and kind of name
    for (const std::string& path : disk.files()) {
        if (disk.size_of(path) == 0) continue;
        std::string kind = path.starts_with("/data/history/") ? "history" : path;
        while (!kind.empty() && std::isxdigit(static_cast<unsigned char>(kind.back())) != 0) {
            kind.pop_back();
        }
        kinds[kind].push_back(path);
    }
    if (kinds.empty()) return;
    const auto& files =
        std::next(kinds.begin(), static_cast<ptrdiff_t>(random_.below(kinds.size())))->second;
    const std::string& path = files[random_.below(files.size())];
    const uint64_t how = random_.below(4);
    LFS_LOG(debug, "{}: {} is damaged, in way {}", process.name, path, how);
    if (path.find("/home/") != std::string::npos) damaged_at_home_ = &process;
    if (how == 0) return disk.lose_file(path);
    if (how == 1) return disk.blank(path, 0);
    if (how == 2) return disk.blank(path, random_.below(disk.size_of(path)));
    const uint64_t size = disk.size_of(path);
    for (uint64_t i = 0; i < random_.between(1, 60); ++i) {
        disk.flip_bit(path, random_.below(size), static_cast<int>(random_.below(8)));
    }
}

void Trouble::damage_metad() { damage_file(metad()); }
void Trouble::damage_chunkd() { damage_file(chunkd()); }

// One metad is behind, another one is killed and finds the end of its log damaged, and the leader,
// who has all of it, stands still until both are there again: these two must not go on without it.
void Trouble::damage_log_end() {
    Process* leader = leading();
    if (leader == nullptr || !checkers_.unrest().empty()) return;
    std::vector<Process*> others;
    for (size_t i = 0; i < kMetads; ++i) {
        if (&cluster_.metad(i) != leader) others.push_back(&cluster_.metad(i));
    }
    if (random_.chance(1, 2)) std::swap(others[0], others[1]);
    Process* behind = others[0];
    Process* damaged = others[1];
    if (!may_damage(*damaged)) return;
    excuse(*damaged);
    LFS_LOG(debug, "{} is behind, and {} loses the end of its log", behind->name, damaged->name);
    cluster_.crash(*behind, false);
    later(static_cast<Nanos>(random_.between(500, 3'000)) * kMillisecond, [=, this] {
        if (damaged->loop != nullptr && leading() == leader) {
            cluster_.crash(*damaged, false);
            blank_log_end(*damaged->disk);
            hold(*leader, static_cast<Nanos>(random_.between(4, 12)) * kSecond);
            cluster_.start(*damaged);
        }
        if (behind->loop == nullptr) cluster_.start(*behind);
    });
}

// Bits of what a metad knows, which it finds when it is started.
void Trouble::rot_metad() {
    Process& process = metad();
    if (process.loop == nullptr || !may_damage(process)) return;
    excuse(process);
    // In a short run, nearly all rows are still in the WAL, whose pages hide the damaged ones.
    if (process.up && !process.power_lost && random_.chance(1, 2))
        ignore(process.metad->state().checkpoint_now().status(), "it may fail");
    crash(process, random_.chance(1, 2));
    const uint64_t size = process.disk->size_of(kDatabase);
    for (int i = 0; i < 60 && size > 0; ++i) {
        process.disk->flip_bit(kDatabase, random_.below(size), static_cast<int>(random_.below(8)));
    }
}

// SQLite's WAL has two transactions. A checkpoint copies them, or fails on the way. Then
// the WAL loses its end, or the main file is the one from before [63].
void Trouble::damage_db_wal() {
    Process& process = metad();
    if (process.loop == nullptr || !process.up || process.power_lost) return;
    ignore(process.metad->state().digest().status(), "it commits");
    later(2 * kSecond, [this, &process] {
        if (process.loop == nullptr || !process.up || process.power_lost) return;
        if (!may_damage(process)) return;
        process.excuses |= kEnds | kRefuses;
        const std::string wal = std::string(kDatabase) + "-wal";
        ignore(process.metad->state().digest().status(), "it commits");
        const uint64_t used = process.metad->state().bytes_since_checkpoint();
        const Result<Bytes> before = read_file(*process.disk, kDatabase, uint64_t{1} << 30);
        const uint64_t how = random_.below(3);
        if (how == 0) {
            process.disk->inject({DiskOp::write, "metad.db", Errc::io, random_.below(12), 1});
        }
        ignore(process.metad->state().checkpoint_now().status(), "it may fail");
        crash(process, true);
        process.disk->clear_faults();
        if (how == 1 && before) {
            process.disk->power_on();
            ignore(replace_file(*process.disk, kDatabase, *before), "the disk may be full");
        } else if (used > 0) {
            process.disk->blank(wal, random_.between(used / 2, used));
        }
        LFS_LOG(debug, "{}: its database is damaged, in way {}", process.name, how);
    });
}

// One row is another one, and every page is good. The metads compare their databases: this one is
// set aside and taken from the leader, and at the end all are equal again. They all start anew, at
// once: they have compared everything, and would do it again in an hour; and who is late might get
// his state from this one.
void Trouble::wrong_row() {
    Process& process = metad();
    if (lasts_until_ != 0 || !checkers_.unrest().empty()) return;
    excuse(process);
    for (size_t i = 0; i < kMetads; ++i) {
        // All is in the file: no earlier comparison is made again from the log, and counts.
        const auto saved = cluster_.metad(i).metad->state().checkpoint_now();
        if (!saved.is_ok()) return cluster_.fail("no checkpoint: " + saved.status().to_string());
        cluster_.crash(cluster_.metad(i), false);
    }
    auto db = metad::Db::open({kDatabase, process.sqlite->name(), uint64_t{1} << 20});
    if (!db.is_ok()) return cluster_.fail("no row can be changed: " + db.status().to_string());
    (*db)->begin();
    (*db)->exec("UPDATE session SET host = 'nobody'");
    (*db)->commit();
    if ((*db)->changes() == 0) return cluster_.fail("there is no row to be changed");
    db->reset();
    for (size_t i = 0; i < kMetads; ++i) cluster_.start(cluster_.metad(i));
    LFS_LOG(debug, "{}: a row is another one", process.name);
    constexpr Nanos time = 90 * kSecond;
    lasts_until_ = cluster_.world.now() + time;
    later(time - kSecond, [this, &process] {
        if (process.refusal.text.find("differs from that of a majority") == std::string::npos) {
            cluster_.fail(process.name + " has a wrong row, and nobody has found it");
        }
    });
}

// Pages of a metad's database that cannot be read for a while, after a start or later.
void Trouble::bad_sector() {
    Process& process = metad();
    if (process.loop == nullptr || process.power_lost) return;
    excuse(process);
    if (random_.chance(3, 4)) crash(process, false);
    process.disk->inject(
        {DiskOp::read, kDatabase, Errc::io, random_.below(60), random_.between(1, 3)});
}

// Says for a moment that what it got is safe, and then the power fails: the newest batches are
// torn.
void Trouble::lying_disk() {
    Process& process = chunkd();
    if (process.loop == nullptr || !may_damage(process)) return;
    excuse(process);
    process.disk->set_lying(true);
    process.has_lied = true;
    lying_ = &process;
    later(static_cast<Nanos>(random_.between(1, 500)) * kMillisecond, [this, &process] {
        crash(process, true);
        process.disk->set_lying(false);
        lying_ = nullptr;
    });
}

// Bits of a running chunkd's chunks, and sectors that cannot be read.
void Trouble::rot() {
    Process& process = chunkd();
    if (!may_damage(process)) return;
    rotten_ = &process;
    std::vector<std::string> homes;
    for (const std::string& path : process.disk->files()) {
        if (path.find("/home/") != std::string::npos) homes.push_back(path);
    }
    for (int i = 0; i < 400 && !homes.empty(); ++i) {
        const std::string& home = homes[random_.below(homes.size())];
        const uint64_t at = random_.below(uint64_t{8} << 20);
        const auto bit = static_cast<int>(random_.below(8));
        if (bit < 4) {
            process.disk->flip_bit(home, at, bit);
        } else {
            process.disk->spoil(home, at);
        }
    }
}

}  // namespace lumeofs::sim
