// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/sim_disk.h"

#include <algorithm>

#include "common/base/assert.h"

namespace lumeofs::sim {
namespace {

Status power_off() { return Status(Errc::io, "the power is off"); }

}  // namespace

class SimFile final : public File {
public:
    SimFile(SimDisk& disk, SimDisk::InodeRef inode, std::string path, const OpenOptions& options)
        : disk_(disk),
          inode_(std::move(inode)),
          path_(std::move(path)),
          options_(options),
          generation_(disk.generation_) {}

    Result<size_t> read_at(uint64_t offset, MutableView into) override {
        LFS_TRY(check(DiskOp::read, false));
        check_alignment(offset, into.data(), into.size());
        if (offset >= inode_->size) return size_t{0};
        const size_t count = std::min<uint64_t>(into.size(), inode_->size - offset);
        const auto bad = inode_->unreadable.lower_bound(offset / SimDisk::kPage);
        if (bad != inode_->unreadable.end() && *bad * SimDisk::kPage < offset + count) {
            return Status(Errc::io, path_ + ": bad sector");
        }
        if (disk_.working_) disk_.working_->transfer(inode_.get(), offset, count);
        if (cache(offset, count) && disk_.delay_) disk_.delay_(DiskOp::cold_read);
        inode_->pages.read(offset, into.first(count));
        return count;
    }

    Result<size_t> read_cached(uint64_t offset, MutableView into) override {
        const auto cold = inode_->evicted.lower_bound(offset / SimDisk::kPage);
        if (cold == inode_->evicted.end()) return read_at(offset, into);
        const uint64_t end = *cold * SimDisk::kPage;
        if (end <= offset) return Status(Errc::again);
        return read_at(offset, into.first(std::min<uint64_t>(into.size(), end - offset)));
    }

    // True if a page of the range had been evicted.
    bool cache(uint64_t offset, uint64_t length) {
        std::set<uint64_t>& evicted = inode_->evicted;
        const size_t before = evicted.size();
        evicted.erase(evicted.lower_bound(offset / SimDisk::kPage),
                      evicted.lower_bound((offset + length + SimDisk::kPage - 1) / SimDisk::kPage));
        return evicted.size() < before;
    }

    Status write_at(uint64_t offset, View bytes) override {
        return write_vector_at(offset, {bytes});
    }

    Status write_vector_at(uint64_t offset, const std::vector<View>& parts) override {
        const Status status = check(DiskOp::write, true);
        // A write during which the power fails may reach the disk in part: the cut decides.
        if (!status.is_ok() && (!disk_.failing_now_ || generation_ != disk_.generation_)) {
            return status;
        }
        uint64_t total = 0;
        for (View part : parts) {
            check_alignment(offset, part.data(), part.size());
            total += part.size();
        }
        LFS_ASSERT(!options_.read_only);
        if (status.is_ok() && disk_.used_bytes() + total > disk_.capacity_ &&
            !overwrites(offset, total)) {
            return Status(Errc::nospc, path_ + ": the disk is full");
        }
        if (disk_.working_) disk_.working_->transfer(inode_.get(), offset, total);
        std::erase_if(inode_->unreadable, [&](uint64_t page) {
            return page >= offset / SimDisk::kPage && page * SimDisk::kPage < offset + total;
        });
        fill_holes(offset, total);
        cache(offset, total);
        for (View part : parts) {
            inode_->pages.write(offset, part);
            offset += part.size();
        }
        inode_->size = std::max(inode_->size, offset);
        return status;
    }

    Status truncate(uint64_t size) override {
        LFS_TRY(check(DiskOp::truncate, true));
        if (size < inode_->size) inode_->pages.cut(size);
        fill_holes(size, inode_->size);
        inode_->size = size;
        return ok_status();
    }

    Status allocate(uint64_t offset, uint64_t length) override {
        LFS_TRY(check(DiskOp::allocate, true));
        const uint64_t pages = (offset + length + SimDisk::kPage - 1) / SimDisk::kPage;
        const uint64_t missing =
            pages - std::min(pages, inode_->page_count()) + count_holes(offset, length);
        if (missing > 0 && disk_.used_bytes() + missing * SimDisk::kPage > disk_.capacity_) {
            return Status(Errc::nospc, path_ + ": the disk is full");
        }
        inode_->size = std::max(inode_->size, offset + length);
        fill_holes(offset, length);
        return ok_status();
    }

    Status punch(uint64_t offset, uint64_t length) override {
        LFS_TRY(check(DiskOp::truncate, true));
        LFS_ASSERT((offset | length) % SimDisk::kPage == 0 && offset + length <= inode_->size);
        const Bytes zeros(SimDisk::kPage);
        for (uint64_t at = offset; at < offset + length; at += SimDisk::kPage) {
            if (inode_->pages.written(at / SimDisk::kPage)) inode_->pages.write(at, zeros);
            inode_->holes.insert(at / SimDisk::kPage);
        }
        return ok_status();
    }

    uint64_t allocated_bytes() override {
        return (inode_->page_count() - inode_->holes.size()) * SimDisk::kPage;
    }

    Status sync() override {
        LFS_TRY(check(DiskOp::sync, true));
        ++disk_.syncs_;
        if (disk_.working_) disk_.working_->sync();
        if (disk_.lying_) return ok_status();
        inode_->pages.sync();
        inode_->durable_size = inode_->size;
        return ok_status();
    }

    Result<uint64_t> size() override {
        LFS_TRY(check(DiskOp::read, false));
        return inode_->size;
    }

private:
    Status check(DiskOp op, bool changes) {
        if (generation_ != disk_.generation_) return power_off();
        return disk_.check(op, path_, changes);
    }
    void check_alignment(uint64_t offset, const void* data, size_t length) const {
        LFS_ASSERT(!options_.direct ||
                   (offset % SimDisk::kPage == 0 && length % SimDisk::kPage == 0 &&
                    reinterpret_cast<uintptr_t>(data) % SimDisk::kPage == 0));
    }
    bool overwrites(uint64_t offset, uint64_t length) const {
        return offset + length <= inode_->size && count_holes(offset, length) == 0;
    }
    std::set<uint64_t>::iterator hole_from(uint64_t offset) const {
        return inode_->holes.lower_bound(offset / SimDisk::kPage);
    }
    uint64_t count_holes(uint64_t offset, uint64_t length) const {
        return static_cast<uint64_t>(std::distance(hole_from(offset), hole_from(offset + length)));
    }
    void fill_holes(uint64_t offset, uint64_t length) {
        inode_->holes.erase(hole_from(offset), hole_from(offset + length));
    }

    SimDisk& disk_;
    const SimDisk::InodeRef inode_;
    const std::string path_;
    const OpenOptions options_;
    const uint64_t generation_;
};

class SimLock final : public FileLock {
public:
    SimLock(SimDisk& disk, std::string path)
        : disk_(disk), path_(std::move(path)), generation_(disk.generation_) {}
    ~SimLock() override {
        if (generation_ == disk_.generation_) disk_.locks_.erase(path_);
    }

private:
    SimDisk& disk_;
    const std::string path_;
    const uint64_t generation_;
};

SimDisk::SimDisk(uint64_t capacity_bytes) : total_(capacity_bytes), capacity_(capacity_bytes) {
    dirs_.insert("/");
}
SimDisk::~SimDisk() = default;

// --- faults --------------------------------------------------------------------------------------

Status SimDisk::check(DiskOp op, const std::string& path, bool changes) {
    failing_now_ = false;
    if (!powered_) return power_off();
    if (delay_) delay_(op);
    if (changes) {
        if (power_fails_at_ != 0 && changes_ >= power_fails_at_) return power_off();
        ++changes_;
        if (power_fails_at_ != 0 && changes_ == power_fails_at_) {
            failing_now_ = true;
            if (power_lost_) power_lost_();
            return power_off();
        }
    } else if (power_fails_at_ != 0 && changes_ >= power_fails_at_) {
        return power_off();
    }
    for (DiskFault& fault : faults_) {
        if (fault.op != op || path.find(fault.path) == std::string::npos) continue;
        if (fault.after > 0) {
            --fault.after;
            continue;
        }
        if (fault.times == 0) continue;
        --fault.times;
        return Status(fault.error, path + ": injected fault");
    }
    return ok_status();
}

void SimDisk::fail_power_after(uint64_t op) { power_fails_at_ = changes_ + op; }

void SimDisk::power_cut(uint64_t seed) {
    Prng random(seed);
    settle_names(random);
    std::set<Inode*> seen;
    for (auto& [path, inode] : names_) {
        if (seen.insert(inode.get()).second) settle_inode(*inode, random);
    }
    kill_process();
    powered_ = false;
}

void SimDisk::power_on() {
    powered_ = true;
    power_fails_at_ = 0;
}

void SimDisk::kill_process() {
    ++generation_;
    locks_.clear();
}

void SimDisk::settle_inode(Inode& inode, Prng& random) {
    inode.pages.settle(random);
    if (inode.size != inode.durable_size && random.below(2) == 0) inode.size = inode.durable_size;
    inode.pages.forget(inode.page_count());
    inode.holes.erase(inode.holes.lower_bound(inode.page_count()), inode.holes.end());
    inode.durable_size = inode.size;
}

void SimDisk::settle_names(Prng& random) {
    const bool prefix = random.below(2) == 0;
    const uint64_t kept = name_changes_.empty() ? 0 : random.below(name_changes_.size() + 1);
    names_ = durable_names_;
    for (size_t i = 0; i < name_changes_.size(); ++i) {
        if (prefix ? i >= kept : random.below(2) == 0) continue;
        for (const auto& [path, inode] : name_changes_[i].to) {
            if (inode) {
                names_[path] = inode;
            } else {
                names_.erase(path);
            }
        }
    }
    name_changes_.clear();
    durable_names_ = names_;
}

bool SimDisk::flip_bit(const std::string& path, uint64_t offset, int bit) {
    auto it = names_.find(path);
    if (it == names_.end() || offset >= it->second->size) return false;
    it->second->pages.flip(offset, bit);
    return true;
}

bool SimDisk::spoil(const std::string& path, uint64_t offset) {
    auto it = names_.find(path);
    if (it == names_.end() || offset >= it->second->size) return false;
    it->second->unreadable.insert(offset / kPage);
    return true;
}

void SimDisk::lose_tree(const std::string& dir) {
    auto inside = [&](const std::string& path) {
        return path.size() > dir.size() && path.compare(0, dir.size(), dir) == 0 &&
               path[dir.size()] == '/';
    };
    std::erase_if(names_, [&](const auto& item) { return inside(item.first); });
    std::erase_if(durable_names_, [&](const auto& item) { return inside(item.first); });
    std::erase_if(dirs_, inside);
    std::erase_if(name_changes_, [&](const NameChange& change) {
        return std::any_of(change.to.begin(), change.to.end(), [&](const auto& item) {
            return inside(item.first);
        });
    });
}

void SimDisk::lose_file(const std::string& path) {
    names_.erase(path);
    durable_names_.erase(path);
    for (NameChange& change : name_changes_) change.to.erase(path);
}

void SimDisk::blank(const std::string& path, uint64_t from) {
    auto it = names_.find(path);
    if (it == names_.end()) return;
    Inode& inode = *it->second;
    inode.pages.forget((from + kPage - 1) / kPage);
    inode.pages.sync();
    inode.durable_size = inode.size;
}

Bytes SimDisk::content(const std::string& path) const {
    Inode& inode = *names_.at(path);
    Bytes bytes(inode.size);
    inode.pages.read(0, bytes);
    return bytes;
}

void SimDisk::put(const std::string& path, View bytes) {
    Inode& inode = *names_.at(path);
    inode.pages.cut(0);
    inode.holes.clear();
    inode.pages.write(0, bytes);
    inode.pages.sync();
    inode.durable_size = inode.size = bytes.size();
}

uint64_t SimDisk::size_of(const std::string& path) const {
    auto it = names_.find(path);
    return it == names_.end() ? 0 : it->second->size;
}

std::shared_ptr<const SimDisk::Image> SimDisk::image() const {
    auto image = std::make_shared<Image>();
    for (const auto& [path, inode] : names_) {
        Inode& copy = image->files[path];
        copy.pages = inode->pages.copy();
        copy.size = copy.durable_size = inode->size;
    }
    image->dirs = dirs_;
    return image;
}

void SimDisk::restore(const Image& image) {
    names_.clear();
    for (const auto& [path, inode] : image.files) {
        names_[path] = std::make_shared<Inode>(Inode{inode.pages.copy(), inode.size, inode.size});
    }
    durable_names_ = names_;
    name_changes_.clear();
    dirs_ = image.dirs;
}

std::vector<std::string> SimDisk::files(std::string_view part) const {
    std::vector<std::string> out;
    for (const auto& [path, inode] : names_) {
        if (path.find(part) != std::string::npos) out.push_back(path);
    }
    return out;
}

uint64_t SimDisk::used_bytes() const {
    uint64_t pages = 0;
    for (const auto& [path, inode] : names_) pages += inode->page_count() - inode->holes.size();
    return pages * kPage;
}

// --- names ---------------------------------------------------------------------------------------

void SimDisk::change_names(NameChange change) {
    for (const auto& [path, inode] : change.to) {
        change.dirs.insert(parent_dir(path));
        if (inode) {
            names_[path] = inode;
        } else {
            names_.erase(path);
        }
    }
    name_changes_.push_back(std::move(change));
}

Result<std::unique_ptr<File>> SimDisk::open(const std::string& path, const OpenOptions& options) {
    LFS_TRY(check(DiskOp::read, path, false));
    auto it = names_.find(path);
    if (it != names_.end() && options.create && options.exclusive) return Status(Errc::exist, path);
    if (it == names_.end()) {
        if (!options.create || dirs_.count(parent_dir(path)) == 0) return Status(Errc::noent, path);
        LFS_TRY(check(DiskOp::create, path, true));
        auto inode = std::make_shared<Inode>();
        change_names({{}, {{path, inode}}});
        return std::unique_ptr<File>(new SimFile(*this, inode, path, options));
    }
    std::unique_ptr<File> file(new SimFile(*this, it->second, path, options));
    if (options.truncate && it->second->size > 0) LFS_TRY(file->truncate(0));
    return file;
}

Status SimDisk::make_dirs(const std::string& path) {
    LFS_TRY(check(DiskOp::read, path, false));
    // Directories are durable at once: losing an empty one is no interesting fault.
    for (std::string at = path; dirs_.insert(at).second && at != "/";) at = parent_dir(at);
    return ok_status();
}

Result<std::vector<std::string>> SimDisk::list(const std::string& dir) {
    LFS_TRY(check(DiskOp::read, dir, false));
    if (dirs_.count(dir) == 0) return Status(Errc::noent, dir);
    std::set<std::string> found;
    auto add = [&](const std::string& path) {
        if (path != dir && parent_dir(path) == dir) {
            found.insert(path.substr(dir == "/" ? 1 : dir.size() + 1));
        }
    };
    for (const auto& [path, inode] : names_) add(path);
    for (const std::string& path : dirs_) add(path);
    return std::vector<std::string>(found.begin(), found.end());
}

Result<bool> SimDisk::exists(const std::string& path) {
    LFS_TRY(check(DiskOp::read, path, false));
    return names_.count(path) != 0 || dirs_.count(path) != 0;
}

Status SimDisk::rename(const std::string& from, const std::string& to) {
    LFS_TRY(check(DiskOp::rename, from, true));
    auto it = names_.find(from);
    if (it == names_.end()) return Status(Errc::noent, from);
    change_names({{}, {{from, nullptr}, {to, it->second}}});
    return ok_status();
}

Status SimDisk::remove(const std::string& path) {
    LFS_TRY(check(DiskOp::remove, path, true));
    if (names_.count(path) == 0) return Status(Errc::noent, path);
    change_names({{}, {{path, nullptr}}});
    return ok_status();
}

Status SimDisk::sync_dir(const std::string& dir) {
    LFS_TRY(check(DiskOp::sync_dir, dir, true));
    std::vector<NameChange> left;
    for (NameChange& change : name_changes_) {
        if (change.dirs.count(dir) == 0) {
            left.push_back(std::move(change));
            continue;
        }
        for (const auto& [path, inode] : change.to) {
            if (inode) {
                durable_names_[path] = inode;
            } else {
                durable_names_.erase(path);
            }
        }
    }
    name_changes_ = std::move(left);
    return ok_status();
}

Result<DiskSpace> SimDisk::space(const std::string& dir) {
    LFS_TRY(check(DiskOp::space, dir, false));
    const uint64_t used = used_bytes();
    const DiskModel& own = model(dir);
    DiskSpace space{total_, capacity_ > used ? capacity_ - used : 0, 0, own.is_flash};
    if (own.capacity == 0) return space;
    uint64_t free = space.total_bytes = own.capacity;
    for (const auto& [path, inode] : names_) {
        if (&model(path) == &own)
            free -= std::min(free, (inode->page_count() - inode->holes.size()) * kPage);
    }
    space.free_bytes = std::min(space.free_bytes, free);
    return space;
}

Result<std::unique_ptr<FileLock>> SimDisk::lock(const std::string& path) {
    LFS_TRY(check(DiskOp::read, path, false));
    if (!locks_.insert(path).second) return Status(Errc::busy, path + " is locked");
    return std::unique_ptr<FileLock>(new SimLock(*this, path));
}

void SimDisk::evict(std::string_view part, Prng& random, uint64_t one_in) {
    for (const auto& [path, inode] : names_) {
        if (path.find(part) == std::string::npos) continue;
        for (uint64_t page = 0; page < inode->page_count(); ++page) {
            if (random.below(one_in) == 0) inode->evicted.insert(page);
        }
    }
}

std::unique_ptr<IoWorkers> SimDisk::make_workers(Loop& loop, const std::string& dir) {
    return make_sim_workers(loop, model(dir), &working_);
}

}  // namespace lumeofs::sim
