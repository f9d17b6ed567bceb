// SPDX-License-Identifier: Apache-2.0
#include "client/inode/closed_files.h"

#include <algorithm>
#include <utility>

#include "client/base/idle_time.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kAllocatorOverhead = 192;  // of an Inode and its Held together
constexpr uint64_t kBytesPerChunk = 512;      // a grant with its members and capability
constexpr size_t kExaminedMin = 1'024, kExpirySteps = 64;
// Fractions of the budget that whole files may keep when memory is short.
constexpr uint64_t kUsedShare = 64, kAheadShare = 16;

uint64_t heap_bytes_of(const Held& held) {
    const uint64_t chunks = held.layout.chunks.size() + held.layout.holes.size();
    return sizeof(Inode) + sizeof(Held) + kAllocatorOverhead + held.inline_data.capacity() +
           chunks * kBytesPerChunk + held.attr.xattrs.heap_bytes();
}

}  // namespace

ClosedFiles::ClosedFiles(MetadataBudget& budget,
                         std::shared_ptr<CacheBudget> read_budget,
                         std::function<void(InodeId)> evict)
    : read_budget_(std::move(read_budget)),
      evict_(std::move(evict)),
      account_(budget, [this](uint64_t bytes) { make_room(bytes); }) {}

uint64_t ClosedFiles::bytes_of(const Compact& file) {
    return DenseTable<Compact>::kBytesPerRow + file.xattrs.heap_bytes();
}

template <typename Row>
void ClosedFiles::put(Tier<Row>& tier, Row file) {
    tier.bytes += bytes_of(file);
    account_.add(bytes_of(file));
    tier.files.put(std::move(file));
}

template <typename Row>
std::optional<Row> ClosedFiles::take_from(Tier<Row>& tier, InodeId ino) {
    std::optional<Row> file = tier.files.take(ino);
    if (!file) return file;
    tier.bytes -= bytes_of(*file);
    account_.remove(bytes_of(*file));
    return file;
}

void ClosedFiles::add(const InodePtr& inode, Nanos closed_at) {
    // Compacting before the budget is full spares the other caches an eviction.
    for (int tries = 0; tries < 2; ++tries) {
        if (is_memory_short() && used_.bytes > account_.budget().limit() / kUsedShare)
            compact_one();
    }
    const uint64_t bytes = DenseTable<Whole>::kBytesPerRow + heap_bytes_of(*inode->held) +
                           (inode->extents ? inode->extents->heap_bytes() : 0);
    put(inode->opened_ahead ? ahead_ : used_, Whole{inode->ino, inode, closed_at, bytes});
}

bool ClosedFiles::contains(InodeId ino) const {
    return used_.files.contains(ino) || ahead_.files.contains(ino) || compact_.files.contains(ino);
}

InodePtr ClosedFiles::find(InodeId ino) {
    if (const Whole* file = used_.files.find(ino)) return file->inode;
    if (const Whole* file = ahead_.files.find(ino)) return file->inode;
    const std::optional<Compact> file = take_from(compact_, ino);
    if (!file) return nullptr;
    InodePtr inode = expand(*file);
    add(inode, file->closed_at);
    return inode;
}

InodePtr ClosedFiles::take(InodeId ino) {
    if (const auto file = take_from(used_, ino)) return file->inode;
    if (const auto file = take_from(ahead_, ino)) return file->inode;
    const std::optional<Compact> file = take_from(compact_, ino);
    return file ? expand(*file) : nullptr;
}

std::vector<InodePtr> ClosedFiles::take_all() {
    std::vector<InodePtr> inodes;
    for (Tier<Whole>* tier : {&used_, &ahead_}) {
        for (const Whole& file : tier->files.rows()) inodes.push_back(file.inode);
        *tier = {};
    }
    compact_ = {};
    account_.set(0);
    return inodes;
}

bool ClosedFiles::is_memory_short() const {
    return account_.budget().bytes() > account_.budget().limit() / 4 * 3;
}

bool ClosedFiles::has_room_to_open_ahead() const {
    return !is_memory_short() || ahead_.bytes < account_.budget().limit() / kAheadShare;
}

// Fails if an operation still refers to the chosen file: there must be one Inode per file.
bool ClosedFiles::compact_one() {
    if (used_.files.empty()) return false;
    const Whole& whole = used_.files[random_.below(used_.files.size())];
    const Inode& inode = *whole.inode;
    if (whole.inode.use_count() > 1 || inode.lease.mode() != wire::LeaseMode::read || inode.busy())
        return false;
    Compact file{inode.held->attr};
    file.closed_at = whole.closed_at;
    file.attr_known = inode.held->attr_known;
    file.is_inline = inode.held->is_inline;
    file.shared = inode.lease.shared();
    file.unsettled = inode.unsettled;
    file.execution = inode.opens.execution();
    take_from(used_, file.ino);
    put(compact_, std::move(file));
    return true;
}

InodePtr ClosedFiles::expand(const Compact& file) const {
    auto inode = std::make_shared<Inode>(file.ino, read_budget_);
    inode->opens.restored_from_cache(file.execution);
    inode->lease.granted(wire::LeaseMode::read, file.shared);
    inode->unsettled = file.unsettled;
    inode->held = std::make_unique<Held>(read_budget_);
    Held& held = *inode->held;
    held.attr = static_cast<const Attr&>(file);
    held.attr_known = file.attr_known;
    held.is_inline = file.is_inline;
    held.size = held.written_end = file.size;
    held.mtime = file.mtime;
    held.omit_contents();
    return inode;
}

void ClosedFiles::make_room(uint64_t bytes) {
    const uint64_t target = account_.bytes() - std::min(account_.bytes(), bytes);
    const auto evict_from = [this](auto& tier) {
        evict_(tier.files[random_.below(tier.files.size())].ino);
    };
    while (account_.bytes() > target) {
        if (compact_one()) continue;
        if (ahead_.bytes > std::min(compact_.bytes, 2 * account_.budget().limit() / kAheadShare)) {
            evict_from(ahead_);
        } else if (!compact_.files.empty()) {
            evict_from(compact_);
        } else {
            evict_from(used_);
        }
    }
}

template <typename Row>
void ClosedFiles::expire(Tier<Row>& tier, Nanos than) {
    if (tier.unexamined == 0) tier.unexamined = tier.files.size();
    for (size_t left = kExaminedMin + tier.files.size() / kExpirySteps; left > 0; --left) {
        tier.unexamined = std::min(tier.unexamined, tier.files.size());
        if (tier.unexamined == 0) return;
        const Row& file = tier.files[--tier.unexamined];
        if (file.closed_at < than) evict_(file.ino);
    }
}

void ClosedFiles::evict_older(Nanos than) {
    expire(ahead_, than);
    than -= extra_idle_time(used_.files.size() + compact_.files.size());
    expire(used_, than);
    expire(compact_, than);
}

void ClosedFiles::doubt_all() {
    for (Tier<Whole>* tier : {&used_, &ahead_}) {
        while (!tier->files.empty()) evict_(tier->files[0].ino);
    }
    for (size_t i = 0; i < compact_.files.size(); ++i) {
        compact_.files[i].attr_known = false;
        compact_.files[i].closed_at = INT64_MIN;
    }
}

}  // namespace lumeofs::client
