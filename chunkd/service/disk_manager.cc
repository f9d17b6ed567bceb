// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disk_manager.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/words.h"

namespace lumeofs::chunkd {
namespace {

using Contents = DiskCandidate::Contents;

constexpr size_t kDiskOrdersMax = 16;
constexpr Nanos kWatchEvery = kSecond;
constexpr Nanos kUnlockPatience = 5 * kSecond;
constexpr Nanos kOpenAgainAfter = kMinute;

bool works(const ManagedDisk& disk) { return disk.info.state == store::DiskState::ok; }

// Runs `next` after a success, and passes an error to `done`.
store::Done on_success(const store::Done& done, Task next) {
    return [done, next = std::move(next)](const Status& status) {
        status.is_ok() ? next() : done(status);
    };
}

}  // namespace

DiskManager::DiskManager(Parts parts, DisksFile file)
    : parts_(std::move(parts)),
      loop_(parts_.loop),
      file_(std::move(file)),
      set_(parts_.store,
           [this] {
               mover_.set_paused(true);
               parts_.chunks_changed();
           }),
      mover_(parts_.store, parts_.chunks_changed) {
    mover_.set_paused(true);
    apply_file();
    mover_.set_balancing(file_.balancing);
}

// --- state ---------------------------------------------------------------------------------------

std::vector<ManagedDisk> DiskManager::disks() const {
    std::vector<ManagedDisk> all;
    for (const store::DiskInfo& info : parts_.store.disks()) {
        const Result<std::string> normal = normal_disk_path(parent_dir(info.dir));
        ManagedDisk disk{all.size(), normal ? *normal : parent_dir(info.dir), info, "ok"};
        if (info.draining) disk.state = mover_.is_empty(disk.number) ? "drained" : "draining";
        if (file_.removing.contains(disk.dir)) disk.state = "removing";
        if (!works(disk)) disk.state = info.missing ? "missing" : "failed";
        if (info.removed) disk.state = disk.dir == closing_ ? "removing" : "removed";
        all.push_back(std::move(disk));
    }
    return all;
}

Result<std::string> DiskManager::directory_of(const std::string& path) const {
    LFS_ASSIGN(const std::string given, normal_disk_path(path));
    if (file_.removed.contains(given)) return given;
    for (const ManagedDisk& disk : disks()) {
        if (disk.dir == given || disk.dir + "/store" == given) return disk.dir;
    }
    return given.ends_with("/lumeofs") ? given : given + "/lumeofs";
}

Result<ManagedDisk> DiskManager::find(const std::string& path) const {
    LFS_ASSIGN(const std::string dir, directory_of(path));
    for (const ManagedDisk& disk : disks()) {
        if (disk.dir == dir && !disk.info.removed) return disk;
    }
    return Status(Errc::not_found, path + " is not a disk of this server: see `lumeofs disk list`");
}

store::MoveProgress DiskManager::progress() const {
    store::MoveProgress now = mover_.progress();
    for (const ManagedDisk& disk : disks()) {
        if (disk.state == "removing" || disk.state == "draining") now.is_active = true;
        if (works(disk) || disk.info.removed || !file_.draining.contains(disk.dir)) continue;
        now.is_active = true;
        now.obstacle = Status(Errc::nodata,
                              disk.dir +
                                  " went offline before its drain ended: bring it back, or "
                                  "use `lumeofs disk remove`");
    }
    return now;
}

void DiskManager::apply_file() {
    bool needs_watching = file_.balancing || !file_.removing.empty();
    for (const ManagedDisk& disk : disks()) {
        mover_.set_class(disk.number, file_.class_of(disk.dir));
        mover_.set_draining(disk.number, !disk.info.removed && file_.draining.contains(disk.dir));
        needs_watching = needs_watching || disk.info.missing;
        if (file_.revision == 0 || !works(disk)) continue;
        parts_.store.save_beside(DisksFile::copy_path(parent_dir(disk.info.dir)),
                                 as_view(file_.copy_text(disk.dir)));
    }
    if (!needs_watching) return watch_timer_.stop();
    if (!watch_timer_.running()) watch_timer_.repeat(kWatchEvery, [this] { watch(); });
}

// --- one order at a time -------------------------------------------------------------------------

Status DiskManager::check_accepts(const Queue& queue) const {
    if (queue.size() < kDiskOrdersMax) return ok_status();
    return Status(Errc::busy, "earlier disk commands still wait for a disk");
}

void DiskManager::submit(const Order& order, const Done& done) {
    const Status accepted = check_accepts(orders_);
    accepted.is_ok() ? enqueue(orders_, order, done) : done(accepted);
}

// It begins after the earlier orders, one of which may be closing that directory.
void DiskManager::submit_opening(const std::string& dir, const Order& opening, const Done& done) {
    const Order after_orders = [this, opening](const Done& ended) {
        submit([](const Done& passed) { passed(ok_status()); },
               on_success(ended, [opening, ended] { opening(ended); }));
    };
    Queue& queue = openings_[dir];
    const Status accepted = check_accepts(queue);
    accepted.is_ok() ? enqueue(queue, after_orders, done) : done(accepted);
}

void DiskManager::enqueue(Queue& queue, const Order& order, const Done& done) {
    queue.emplace_back([this, &queue, order, done] {
        order([this, &queue, done](const Status& status) {
            queue.pop_front();
            if (!queue.empty()) loop_.post(queue.front());
            done(status);
        });
    });
    if (queue.size() == 1) loop_.post(queue.front());
}

void DiskManager::on_worker(std::function<Status()> call, const Done& done) {
    if (!workers_) {
        workers_ = parts_.fs.make_workers(parts_.loop, parent_dir(file_.path));
        workers_->limit_waits(kSecond, nullptr);
    }
    const auto result = std::make_shared<Status>();
    const auto step = [result, call = std::move(call)] {
        *result = call();
        return false;
    };
    workers_->run(step, [this, result, done] { loop_.post([result, done] { done(*result); }); });
}

void DiskManager::save(DisksFile file, const Done& done) {
    file.revision = file_.revision + 1;
    on_worker([file, &fs = parts_.fs] { return file.write(fs); },
              on_success(done, [this, file, done] {
                  file_ = file;
                  apply_file();
                  done(ok_status());
              }));
}

// --- adding --------------------------------------------------------------------------------------

void DiskManager::add(const std::string& path,
                      bool anyway,
                      const Done& done,
                      StorageClass assigned) {
    const Result<std::string> dir = directory_of(path);
    if (!dir) return done(dir.status());
    const Order opening = [=, this](const Done& ended) {
        const Result<ManagedDisk> known = find(*dir);
        if (known && works(*known) && assigned) return set_class(*dir, assigned, ended);
        add_now({*dir, known ? Contents::used : Contents::any, anyway},
                known && !assigned ? file_.class_of(*dir) : assigned,
                true,
                ended);
    };
    submit_opening(*dir, opening, done);
}

void DiskManager::replace(const std::string& path,
                          const std::string& with,
                          bool anyway,
                          const Done& done) {
    const Result<std::string> old_dir = directory_of(path);
    const Result<std::string> dir = directory_of(with.empty() ? path : with);
    if (!old_dir || !dir) return done(old_dir ? dir.status() : old_dir.status());
    const Order remove_old = [=, this](const Done& ended) { remove_now(*old_dir, false, ended); };
    const Order opening = [=, this](const Done& ended) {
        const Result<ManagedDisk> old = find(*old_dir);
        if (!old && !file_.removed.contains(*old_dir)) return ended(old.status());
        const StorageClass assigned = file_.class_of(*old_dir);
        if (*dir != *old_dir) {
            return add_now({*dir, find(*dir) ? Contents::used : Contents::any, anyway},
                           assigned,
                           false,
                           on_success(ended, [=, this] { enqueue(orders_, remove_old, ended); }));
        }
        if (!old || !works(*old))
            return add_now({*dir, Contents::empty, anyway}, assigned, true, ended);
        ended(Status(Errc::conflict,
                     *dir + " is working. Name its successor with --with, or first empty and "
                            "release it with `lumeofs disk remove`"));
    };
    submit_opening(*dir, opening, done);
}

void DiskManager::add_now(DiskCandidate candidate,
                          StorageClass assigned,
                          bool balances,
                          const Done& done) {
    const std::string dir = candidate.dir;
    candidate.removed_uuids = file_.removed_uuids;
    for (const ManagedDisk& disk : disks()) {
        if (disk.dir == dir && works(disk)) return done(ok_status());
        if (works(disk)) candidate.file_systems.emplace(disk.info.file_system, disk.dir);
        if (!disk.info.removed && dir.starts_with(disk.dir + "/"))
            return done(Status(Errc::inval, dir + " lies inside the data directory " + disk.dir));
    }
    // A disk that failed during its drain or removal goes on with that.
    const bool drains = candidate.expected == Contents::used && file_.draining.contains(dir);
    const bool leaves = drains && file_.removing.contains(dir);
    const Order record = [this, dir, assigned, balances, drains, leaves](const Done& ended) {
        DisksFile file = file_;
        file.note_added(dir);
        file.set_class(dir, assigned);
        file.removed_uuids.erase(set_.opened_uuid(store_dir_of(dir)));
        if (drains) file.draining.insert(dir);
        if (leaves) file.removing.insert(dir);
        file.balancing = file.balancing || balances;
        save(file, ended);
    };
    const Task open_it = [this, dir, balances, record, done] {
        open(dir, record, on_success(done, [this, balances, done] {
                 if (balances) mover_.set_balancing(true);
                 done(ok_status());
             }));
    };
    // If the disks file is not writable, this fails before anything has changed.
    const Order make_way = [this, dir](const Done& ended) {
        const Result<ManagedDisk> failed = find(dir);
        failed ? detach(*failed, ended) : save(file_, ended);
    };
    const std::shared_ptr<NodeIdentity> identity = parts_.identity.detached();
    on_worker(
        [identity, candidate, gate = parts_.encryption, &fs = parts_.fs] {
            return check_candidate(fs, *gate, *identity, candidate);
        },
        on_success(done, [=, this] { enqueue(orders_, make_way, on_success(done, open_it)); }));
}

// The store knows a configured directory by its spelling there.
std::string DiskManager::store_dir_of(const std::string& dir) const {
    for (const ManagedDisk& disk : disks()) {
        if (disk.dir == dir) return disk.info.dir;
    }
    return dir + "/store";
}

// The disk is used only if the order `record` succeeds.
void DiskManager::open(const std::string& dir, const Order& record, const Done& done) {
    const std::string store_dir = store_dir_of(dir);
    const std::shared_ptr<NodeIdentity> identity = parts_.identity.detached();
    const auto claim = [identity, store_dir]() -> Status {
        LFS_TRY(identity->check_owner(parent_dir(store_dir)));
        return identity->claim(parent_dir(store_dir));
    };
    const Order attach = [=, this](const Done& ended) {
        record([=, this](const Status& recorded) {
            if (!recorded.is_ok()) {
                set_.drop(store_dir);
                return ended(recorded);
            }
            const Status started = set_.attach(store_dir);
            parts_.identity.take_in(*identity);
            apply_file();
            parts_.disks_changed();
            if (started.is_ok()) LFS_LOG(info, "disk {} is in use", dir);
            ended(started);
        });
    };
    set_.open(store_dir, parts_.prng.next(), claim, on_success(done, [=, this] {
                  enqueue(orders_, attach, done);
              }));
}

// --- draining and removing -----------------------------------------------------------------------

Status DiskManager::check_can_drain(const ManagedDisk& disk, bool needs_space) const {
    uint64_t needed = 0, free = 0, staying = 0;
    for (const ManagedDisk& other : disks()) {
        if (other.number == disk.number || other.info.draining) {
            needed += other.info.space.used_bytes;
        } else if (works(other)) {
            free += other.info.space.free_bytes;
            ++staying;
        }
    }
    constexpr std::string_view kAdvice =
        "Add a disk first, or empty the server with `lumeofs node decommission`";
    if (staying == 0) {
        return Status(Errc::conflict,
                      fmt::format("{} is the last disk in use here. {}", disk.dir, kAdvice));
    }
    if (!needs_space || disk.info.draining || needed <= free) return ok_status();
    return Status(Errc::nospc,
                  fmt::format("{} must move, but the other disks of this server have {} free. {}",
                              size_text(needed),
                              size_text(free),
                              kAdvice));
}

void DiskManager::drain(const std::string& path, bool on, const Done& done) {
    const Order order = [=, this](const Done& ended) {
        const Result<ManagedDisk> disk = find(path);
        if (!disk) return ended(disk.status());
        DisksFile file = file_;
        if (!on) {
            file.draining.erase(disk->dir);
            file.removing.erase(disk->dir);
            return save(file, ended);
        }
        if (!works(*disk)) {
            return ended(Status(Errc::conflict,
                                disk->dir + " is offline, and repair rebuilds its replicas. Use "
                                            "`lumeofs disk replace` or `lumeofs disk remove`"));
        }
        if (const Status can = check_can_drain(*disk, true); !can.is_ok()) return ended(can);
        file.draining.insert(disk->dir);
        save(file, ended);
    };
    submit(order, done);
}

void DiskManager::remove(const std::string& path, bool lost, const Done& done) {
    submit([=, this](const Done& ended) { remove_now(path, lost, ended); }, done);
}

void DiskManager::remove_now(const std::string& path, bool lost, const Done& done) {
    const Result<ManagedDisk> disk = find(path);
    if (!disk) {
        const Result<std::string> dir = directory_of(path);
        return done(dir && file_.removed.contains(*dir) ? ok_status() : disk.status());
    }
    if (!works(*disk)) return detach(*disk, done);
    if (const Status can = check_can_drain(*disk, !lost); !can.is_ok()) return done(can);
    DisksFile file = file_;
    file.draining.insert(disk->dir);
    file.removing.insert(disk->dir);
    save(file, on_success(done, [this, number = disk->number, lost, done] {
             const ManagedDisk now = disks()[number];
             if (!lost && !(works(now) && mover_.is_empty(number))) return done(ok_status());
             const Status can = check_can_drain(now, false);
             can.is_ok() ? detach(now, done) : done(can);
         }));
}

// A working disk is closed first, so that it gets no chunk after the file has dropped it. A failed
// one is dropped first: its closing makes the other disks forget that it should be mounted there.
void DiskManager::detach(const ManagedDisk& disk, const Done& done) {
    DisksFile file = file_;
    file.note_removed(disk.dir);
    file.removed_uuids.insert(disk.info.uuid);
    const Done end = [this, dir = disk.dir, done](const Status& status) {
        closing_.clear();
        apply_file();
        if (status.is_ok()) LFS_LOG(info, "disk {} was removed", dir);
        done(status);
    };
    if (works(disk)) return close_disk(disk, [this, file, end] { save(file, end); });
    save(file,
         on_success(end, [this, disk, end] { close_disk(disk, [end] { end(ok_status()); }); }));
}

// The node's lock is closed last, and by a worker: after a lazy unmount, that call flushes the file
// system, and hangs if the disk does.
void DiskManager::close_disk(const ManagedDisk& disk, const Task& done) {
    closing_ = disk.dir;
    const auto lock = std::make_shared<std::unique_ptr<FileLock>>(
        parts_.identity.release(parent_dir(disk.info.dir)));
    const Task once = [done, called = std::make_shared<bool>(false)] {
        if (!std::exchange(*called, true)) done();
    };
    const auto unlock = [lock] {
        lock->reset();
        return ok_status();
    };
    set_.close(disk.number, [this, unlock, once] {
        on_worker(unlock, [once](const Status&) { once(); });
        loop_.after(kUnlockPatience, once);
    });
    parts_.disks_changed();
}

void DiskManager::set_class(const std::string& path, StorageClass assigned, const Done& done) {
    const Order order = [=, this](const Done& ended) {
        const Result<ManagedDisk> disk = find(path);
        if (!disk) return ended(disk.status());
        DisksFile file = file_;
        file.set_class(disk->dir, assigned);
        save(file, ended);
    };
    submit(order, done);
}

void DiskManager::balance(bool on, const Done& done) {
    const Order order = [this, on](const Done& ended) {
        DisksFile file = file_;
        file.balancing = on;
        save(file, on_success(ended, [this, on, ended] {
                 mover_.set_balancing(on);
                 ended(ok_status());
             }));
    };
    submit(order, done);
}

// --- in the background ---------------------------------------------------------------------------

void DiskManager::watch() {
    for (const ManagedDisk& disk : disks()) {
        if (disk.info.missing) probe(disk.dir, !disk.info.has_uuid());
    }
    if (!orders_.empty()) return;
    const Order finish_work = [this](const Done& ended) {
        for (const ManagedDisk& disk : disks()) {
            if (disk.state == "removing" && works(disk) && mover_.is_empty(disk.number) &&
                check_can_drain(disk, false).is_ok())
                return detach(disk, ended);
        }
        if (!file_.balancing || mover_.is_balancing()) return ended(ok_status());
        DisksFile file = file_;
        file.balancing = false;
        save(file, ended);
    };
    enqueue(orders_, finish_work, [](const Status& status) {
        if (!status.is_ok()) LFS_LOG(warn, "{}", status.text());
    });
}

void DiskManager::probe(const std::string& dir, bool is_new) {
    Probe& state = probes_[dir];
    if (loop_.now() < state.not_before || std::exchange(state.running, true)) return;
    const auto look =
        [dir, is_new, removed = file_.removed_uuids, gate = parts_.encryption, &fs = parts_.fs] {
            if (store::holds_one_of(fs, dir + "/store", removed)) return Status(Errc::noent);
            const Result<bool> is_mounted = holds_store(fs, dir);
            return is_mounted && (*is_mounted || is_new) ? gate->check(dir + "/store")
                                                         : Status(Errc::noent);
        };
    const auto is_missing = [this, dir] {
        const Result<ManagedDisk> disk = find(dir);
        return disk && disk->info.missing;
    };
    const Order confirm = [is_missing](const Done& ended) {
        ended(is_missing() ? ok_status() : Status(Errc::conflict, "it was removed meanwhile"));
    };
    const Order take_up = [=, this](const Done& ended) {
        is_missing() ? open(dir, confirm, ended) : ended(ok_status());
    };
    const Done taken_up = [this, dir, &state](const Status& status) {
        state.running = false;
        if (status.is_ok()) return;
        state.not_before = loop_.now() + kOpenAgainAfter;
        LFS_LOG(error, "{} was mounted, but cannot be used: {}", dir, status.text());
    };
    on_worker(look, [this, dir, &state, take_up, taken_up](const Status& found) {
        state.running = found.is_ok();
        if (found.is_ok()) enqueue(openings_[dir], take_up, taken_up);
    });
}

}  // namespace lumeofs::chunkd
