// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/chunk_table.h"

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/log.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kLoadsPerTrim = 1024;
constexpr size_t kMovesMin = 4096;

}  // namespace

// --- one chunk -----------------------------------------------------------------------------------

const Entry* ChunkTable::find(const ChunkKey& key) const {
    const Entries& entries = key.trash == 0 ? living_ : trash_;
    auto it = entries.find(key);
    return it == entries.end() ? nullptr : &it->second;
}

Entry* ChunkTable::find(const ChunkKey& key) {
    return const_cast<Entry*>(std::as_const(*this).find(key));
}

Chunk* ChunkTable::in_memory(const ChunkKey& key) {
    Entry* entry = find(key);
    return entry ? entry->chunk.get() : nullptr;
}

Result<Chunk*> ChunkTable::load(const ChunkKey& key) {
    if (!health_.ok()) return health_.error();
    Entry* entry = find(key);
    if (!entry) return Status(Errc::not_found, "no chunk " + key.id.to_string());
    if (entry->chunk) return entry->chunk.get();
    // It looks at all that are loaded.
    if (++loads_ > std::max<uint64_t>(kLoadsPerTrim, loaded_.size() / 4)) trim();
    auto body = index_.read(entry->meta_at, IndexKind::meta, key.id.value);
    Status status = health_.check(body.status());
    if (status.is_ok()) {
        auto chunk = decode_meta(*body, key.id);
        status = chunk.status();
        if (status.is_ok()) entry->chunk = std::move(*chunk);
    }
    if (status.code() == Errc::corrupt && key.trash == 0) {
        // Nobody knows any more what is where of it: the copy is lost, and another member's takes
        // its place. The space that it had is not given back before the disk is made anew.
        LFS_LOG(error,
                "disk {}: chunk {} is lost here: {}",
                health_.disk(),
                key.id.value,
                status.to_string());
        forget(key);
        return Status(Errc::not_found, "the copy of chunk " + key.id.to_string() + " is lost");
    }
    LFS_TRY(status);
    loaded_.push_back(key);
    return entry->chunk.get();
}

Status ChunkTable::load_pages(Chunk& chunk, uint32_t first_block, uint32_t end_block) {
    if (first_block >= end_block) return ok_status();
    const uint32_t last = (std::min(end_block, kChunkBlocks) - 1) / kBlocksPerPage;
    for (uint32_t number = first_block / kBlocksPerPage; number <= last; ++number) {
        if (chunk.pages[number] || chunk.page_at[number].bytes == 0) continue;
        auto body = index_.read(chunk.page_at[number], IndexKind::page, chunk.meta.chunk.value);
        if (body.code() == Errc::corrupt) {  // all of its blocks are bad; other members have them
            LFS_LOG(error, "disk {}: {}", health_.disk(), body.status().to_string());
            const auto end = static_cast<uint32_t>((chunk.meta.length + kBlock - 1) / kBlock);
            chunk.pages[number] = Page::lost(end - std::min(end, number * kBlocksPerPage));
            lost_pages_ = true;
            chunk.counted[number].reset();
            chunk.dirty_pages |= uint32_t{1} << number;
            mark_dirty(chunk);
            continue;
        }
        LFS_TRY(health_.check(body.status()));
        LFS_ASSIGN(chunk.pages[number], Page::decode(*body, number));
    }
    return ok_status();
}

std::vector<FileRange> ChunkTable::unloaded(const ChunkKey& key,
                                            uint32_t first_block,
                                            uint32_t end_block) const {
    std::vector<FileRange> ranges;
    const Entry* entry = find(key);
    if (entry && !entry->chunk) index_.add_range(entry->meta_at, ranges);
    if (!entry || !entry->chunk || first_block >= end_block) return ranges;
    for (uint32_t page = first_block / kBlocksPerPage; page * kBlocksPerPage < end_block; ++page) {
        if (!entry->chunk->pages[page]) index_.add_range(entry->chunk->page_at[page], ranges);
    }
    return ranges;
}

Result<uint32_t> ChunkTable::used_blocks(ChunkId id) {
    LFS_ASSIGN(Chunk* const chunk, load({0, id}));
    uint32_t blocks = 0;
    for (uint32_t page = 0; page < kPagesPerChunk; ++page) {
        if (!chunk->counted[page]) {
            LFS_TRY(load_pages(*chunk, page * kBlocksPerPage, (page + 1) * kBlocksPerPage));
            chunk->counted[page] = chunk->count_blocks(page);
        }
        blocks += *chunk->counted[page];
    }
    return blocks;
}

Chunk* ChunkTable::create(ChunkId id, Epoch epoch, const Lineage& lineage) {
    Entry& entry = living_[{0, id}];
    if (!entry.chunk) {
        entry.chunk = std::make_unique<Chunk>(id);
        entry.chunk->meta.lineage = lineage;
        add_to_family(id, lineage);
        loaded_.push_back({0, id});
    }
    Chunk* chunk = entry.chunk.get();
    chunk->meta.epoch = std::max(chunk->meta.epoch, epoch);
    chunk->meta_dirty = true;
    mark_dirty(*chunk);
    return chunk;
}

void ChunkTable::add_to_family(ChunkId id, const Lineage& lineage) {
    if (!lineage.family) return;
    if (lineage.branch != kGroupBranch) {
        families_.emplace(lineage.family, 0, id);
    } else if (!groups_.emplace(id, lineage.family).second) {
        return;
    }
    families_.emplace(lineage.family, lineage.branch, id);
}

// A block lives through consecutive versions of a file, so the nearest complete version on each
// side has it if any has. A second one covers for a copy that was abandoned.
std::vector<ChunkId> ChunkTable::relatives(ChunkId id, const Lineage& lineage, uint64_t end) const {
    constexpr int kCompletePerSide = 2, kVisitedPerSide = 12;
    const ChunkId family = lineage.family ? lineage.family : id;
    std::vector<ChunkId> found;
    const auto walk = [&](auto at, auto last, ChunkId key, uint64_t branch) {
        for (int complete = 0, visited = 0;
             at != last && complete < kCompletePerSide && visited < kVisitedPerSide;
             ++at, ++visited) {
            const auto& [its_family, its_branch, other] = *at;
            if (its_family != key || its_branch != branch) return;
            const Entry* entry = find({0, other});
            if (other == id || entry == nullptr || hidden_.contains(other)) continue;
            if (std::ranges::count(found, other) == 0) found.push_back(other);
            const bool is_filling = entry->chunk && entry->chunk->tracking;
            if (!is_filling && entry->summary().length >= end) ++complete;
        }
    };
    const auto add_nearest = [&](ChunkId key, uint64_t branch) {
        const auto at = families_.lower_bound({key, branch, id});
        walk(std::make_reverse_iterator(at), families_.rend(), key, branch);
        walk(at, families_.end(), key, branch);
    };
    if (const auto suggested = suggested_.find(id); suggested != suggested_.end()) {
        std::ranges::copy_if(suggested->second, std::back_inserter(found), [this](ChunkId other) {
            return shows({0, other});
        });
    }
    add_nearest(family, lineage.branch);
    add_nearest(family, 0);
    if (family != id && shows({0, family})) found.push_back(family);
    if (const auto group = groups_.find(id); group != groups_.end())
        add_nearest(group->second, kGroupBranch);
    return found;
}

void ChunkTable::keep_images(const Chunk& chunk, const Run& run, uint64_t batch) {
    for (uint32_t i = 0; i < run.count; ++i) {
        images_.push_back({chunk.key(), run.first + i, batch});
    }
}

void ChunkTable::trim(uint64_t carried) {
    loads_ = 0;
    while (!images_.empty() && images_.front().batch <= carried) images_.pop_front();
    uint64_t bytes = 0;
    std::erase_if(loaded_, [&](const ChunkKey& key) {
        const Chunk* chunk = in_memory(key);
        if (chunk) bytes += chunk->memory();
        return !chunk;
    });
    for (size_t left = loaded_.size(); left > 0 && bytes > cache_bytes_ / 2; --left) {
        const ChunkKey key = loaded_.front();
        loaded_.pop_front();
        Entry* entry = find(key);
        if (!entry || !entry->chunk) continue;
        if (!entry->chunk->evictable() || dirty_.contains(key)) {
            loaded_.push_back(key);
            continue;
        }
        bytes -= std::min<uint64_t>(bytes, entry->chunk->memory());
        entry->last = entry->summary();
        entry->chunk.reset();
    }
    while (images_.size() * kBlock > cache_bytes_ / 2 && images_.front().batch <= logged_) {
        const Image image = images_.front();
        images_.pop_front();
        Chunk* chunk = in_memory(image.key);
        if (!chunk) continue;
        auto it = chunk->overlay.find(image.block);
        if (it != chunk->overlay.end() && it->second.batch == image.batch) {
            it->second.image = Buffer();
        }
    }
    cached_bytes_ = bytes + images_.size() * kBlock;
}

// --- moves between disks -------------------------------------------------------------------------

bool ChunkTable::shows(const ChunkKey& key) const {
    const Entry* entry = find(key);
    if (entry == nullptr) return false;
    return key.trash == 0 ? !hidden_.contains(key.id) : entry->summary().epoch != Epoch{};
}

void ChunkTable::set_hidden(ChunkId id, bool hidden) {
    hidden_.erase(id);
    if (hidden && has({0, id})) hidden_.insert(id);
}

void ChunkTable::hide_unfinished() {
    for (const auto& [key, entry] : living_) {
        if (entry.summary().epoch == Epoch{}) hidden_.insert(key.id);
    }
}

void ChunkTable::suggest_relatives(ChunkId id, std::vector<ChunkId> others) {
    suggested_.erase(id);
    if (!others.empty()) suggested_.emplace(id, std::move(others));
}

// --- trash ---------------------------------------------------------------------------------------

std::vector<uint64_t> ChunkTable::numbers_in_trash(ChunkId id) const {
    std::vector<uint64_t> numbers;
    for (const auto& [key, entry] : trash_) {
        if (key.id == id && shows(key)) numbers.push_back(key.trash);
    }
    return numbers;
}

void ChunkTable::move_to_trash(ChunkId id, uint64_t number, Nanos wall) {
    auto it = living_.find({0, id});
    LFS_ASSERT(it != living_.end() && it->second.chunk && !has({number, id}));
    it->second.last = it->second.summary();  // forget() needs the lineage
    Entry entry = std::move(it->second);
    forget({0, id});
    Chunk& chunk = *entry.chunk;
    chunk.trash = number;
    chunk.removed_at = wall;
    chunk.meta_dirty = true;
    chunk.undo.clear();
    chunk.undo_log.clear();
    chunk.fresh.clear();
    chunk.in_doubt.clear();  // nobody settles it any more
    chunk.tracking = 0;
    chunk.touched.clear();
    loaded_.push_back(chunk.key());
    mark_dirty(chunk);
    put(chunk.key(), std::move(entry));
}

void ChunkTable::take_from_trash(const ChunkKey& key) {
    LFS_ASSERT(key.trash != 0 && in_memory(key) && !has({0, key.id}));
    Entry entry = std::move(*find(key));
    forget(key);
    gone_.push_back({key, {}});
    Chunk& chunk = *entry.chunk;
    chunk.trash = 0;
    chunk.removed_at = 0;
    chunk.meta.commit_point = chunk.meta.applied;  // its undecided writes were forgotten
    chunk.meta_dirty = true;
    loaded_.push_back(chunk.key());
    mark_dirty(chunk);
    put(chunk.key(), std::move(entry));
}

// They stand in the order of their removal: behind one that is too young there are no others,
// unless the clock was ahead when it was removed.
std::vector<ChunkKey> ChunkTable::removed_before(Nanos before, Nanos now, uint32_t max) const {
    std::vector<ChunkKey> out;
    for (const auto& [key, entry] : trash_) {
        const Nanos removed_at = entry.summary().removed_at;
        const bool is_from_future = before > 0 && removed_at > now + kMinute;
        if (out.size() >= max || (removed_at >= before && !is_from_future)) break;
        out.push_back(key);
    }
    return out;
}

// An entry that does not verify costs the space that it named, until the disk is made anew.
Result<std::vector<uint32_t>> ChunkTable::purge(const ChunkKey& key) {
    std::vector<uint32_t> units;
    Gone gone{key, {find(key)->meta_at}};
    auto loaded = load(key);
    if (!loaded.is_ok() && loaded.code() != Errc::corrupt) return loaded.status();
    for (uint32_t page = 0; page < kPagesPerChunk && loaded.is_ok(); ++page) {
        Chunk& chunk = **loaded;
        gone.places.push_back(chunk.page_at[page]);
        const Status status = load_pages(chunk, page * kBlocksPerPage, (page + 1) * kBlocksPerPage);
        if (status.code() == Errc::corrupt) continue;
        LFS_TRY(status);
        if (!chunk.pages[page]) continue;
        for (uint32_t unit : chunk.pages[page]->units()) {
            if (unit != kNoUnit) units.push_back(unit);
        }
    }
    std::erase_if(gone.places, [](const IndexPlace& place) { return place.bytes == 0; });
    if (!gone.places.empty()) gone_.push_back(std::move(gone));
    forget(key);
    return units;
}

void ChunkTable::forget(const ChunkKey& key) {
    if (const Entry* entry = key.trash == 0 ? find(key) : nullptr) {
        const Lineage lineage = entry->summary().lineage;
        families_.erase({lineage.family, 0, key.id});
        families_.erase({lineage.family, lineage.branch, key.id});
        hidden_.erase(key.id);
        if (const auto group = groups_.extract(key.id))
            families_.erase({group.mapped(), kGroupBranch, key.id});
    }
    dirty_.erase(key);
    (key.trash == 0 ? living_ : trash_).erase(key);
}

// --- all of them ---------------------------------------------------------------------------------

void ChunkTable::list(ChunkId after, uint32_t max, std::vector<ChunkListing>& out) const {
    for (auto it = living_.upper_bound({0, after}); it != living_.end() && max > 0; ++it) {
        const ChunkId id = it->first.id;
        if (hidden_.contains(id)) continue;
        --max;
        const Summary now = it->second.summary();
        out.push_back(
            {id, now.epoch, now.applied, now.length, health_.disk(), doubt(id), now.lineage});
    }
}

void ChunkTable::list_in_doubt(std::vector<ChunkId>& out) const {
    for (const auto& [key, entry] : living_) {
        if (entry.summary().in_doubt && !hidden_.contains(key.id)) out.push_back(key.id);
    }
}

void ChunkTable::list_trash(uint32_t max, std::vector<TrashEntry>& out) const {
    for (auto it = trash_.begin(); it != trash_.end() && max > 0; ++it, --max) {
        const Summary now = it->second.summary();
        out.push_back({it->first.id,
                       it->first.trash,
                       now.removed_at,
                       uint64_t{now.used_units} * kUnitBytes,
                       health_.disk()});
    }
}

std::vector<ChunkKey> ChunkTable::keys() const {
    std::vector<ChunkKey> out;
    for (const auto& [key, entry] : living_) out.push_back(key);
    for (const auto& [key, entry] : trash_) out.push_back(key);
    return out;
}

std::map<ChunkKey, Summary> ChunkTable::summaries(const ChunkKey& after, size_t max) const {
    std::map<ChunkKey, Summary> out;
    for (const Entries* entries : {&living_, &trash_}) {
        for (auto it = entries->upper_bound(after); it != entries->end() && out.size() < max;
             ++it) {
            if (shows(it->first)) out.emplace(it->first, it->second.summary());
        }
    }
    return out;
}

std::vector<Chunk*> ChunkTable::in_memory() {
    std::vector<Chunk*> out;
    for (const ChunkKey& key : loaded_) {
        if (Chunk* chunk = in_memory(key)) out.push_back(chunk);
    }
    return out;
}

void ChunkTable::forget_session(ChunkId id, SessionId session) {
    const auto chunk = load({0, id});
    if (!chunk.is_ok()) return;
    std::erase_if((*chunk)->sessions,
                  [session](const SessionWrites& item) { return item.session == session; });
    (*chunk)->meta_dirty = true;
    mark_dirty(**chunk);
}

Doubt ChunkTable::doubt(ChunkId id) const {
    const Entry* entry = find({0, id});
    return entry && entry->summary().whole_after < losses_ ? Doubt::all : Doubt::none;
}

// --- index ---------------------------------------------------------------------------------------

void ChunkTable::put(const ChunkKey& key, Entry entry) {
    if (key.trash == 0) add_to_family(key.id, entry.summary().lineage);
    (key.trash == 0 ? living_ : trash_)[key] = std::move(entry);
    next_trash_ = std::max(next_trash_, key.trash + 1);
}

void ChunkTable::restore(const IndexCommit& commit) {
    next_trash_ = std::max(next_trash_, commit.next_trash);
    losses_ = commit.losses;
}

Status ChunkTable::restore(const IndexLog::Record& record) {
    if (record.kind == IndexKind::directory) return restore_directory(record.body);
    const ChunkId id{record.key};
    if (record.kind == IndexKind::gone) {
        // Removed and purged since the index before this one: there it was still alive.
        ByteReader in(record.body);
        if (trash_.erase({in.get<uint64_t>(), id}) == 0) forget({0, id});
        return ok_status();
    }
    LFS_ASSIGN(auto chunk, decode_meta(record.body, id));
    if (chunk->trash != 0 && !has(chunk->key())) forget({0, id});
    put(chunk->key(), {record.place, chunk->summary(), nullptr});
    return ok_status();
}

Status ChunkTable::restore_directory(View body) {
    ByteReader in(body);
    const auto count = in.get<uint32_t>();
    for (uint32_t i = 0; i < count && in.ok(); ++i) {
        ChunkKey key;
        Entry entry = get_entry(in, &key);
        if (in.ok()) put(key, std::move(entry));
    }
    return in.ok() ? ok_status() : Status(Errc::corrupt, "index: directory is malformed");
}

uint64_t ChunkTable::bytes_of_changes() const {
    constexpr uint64_t kMetaBytes = 2048;
    uint64_t bytes = gone_.size() * 64;
    for (const ChunkKey& key : dirty_) {
        const Chunk& chunk = *find(key)->chunk;
        bytes += kMetaBytes + chunk.in_doubt.size() * sizeof(InDoubt);
        for (const SessionWrites& writes : chunk.sessions) bytes += 32 + writes.done.size() * 8;
        for (uint32_t number = 0; number < kPagesPerChunk; ++number) {
            if ((chunk.dirty_pages >> number & 1) != 0) bytes += chunk.pages[number]->memory() + 64;
        }
    }
    return bytes;
}

void ChunkTable::append(Entry& entry) {
    Chunk& chunk = *entry.chunk;
    const uint64_t id = chunk.meta.chunk.value;
    for (uint32_t number = 0; number < kPagesPerChunk; ++number) {
        if ((chunk.dirty_pages >> number & 1) == 0) continue;
        index_.drop(chunk.page_at[number]);
        const Page& page = *chunk.pages[number];
        const bool empty = page.sums().empty() && page.units().empty();
        chunk.page_at[number] =
            empty ? IndexPlace{}
                  : index_.append(IndexKind::page, id, page.encode(number, chunk.trash));
        if (empty) chunk.pages[number].reset();
    }
    chunk.dirty_pages = 0;
    index_.drop(entry.meta_at);
    entry.meta_at = index_.append(IndexKind::meta, id, encode_meta(chunk));
    chunk.meta_dirty = false;
    chunk.carried.clear();
}

// The living last: a start that reads "chunk 7 is in the trash", or "gone", takes 7 out of the
// living ones, and a second life of 7 must come behind that.
void ChunkTable::append_changes() {
    const std::set<ChunkKey> changed = std::exchange(dirty_, {});
    const auto trash = changed.lower_bound({1, ChunkId{}});
    auto append_all = [this](auto first, auto last) {
        for (; first != last; ++first) {
            Entry* entry = find(*first);
            LFS_ASSERT(entry && entry->chunk);
            append(*entry);
            if (!entry->chunk->overlay.empty()) dirty_.insert(*first);
        }
    };
    append_all(trash, changed.end());
    for (const Gone& gone : gone_) {
        for (const IndexPlace& place : gone.places) index_.drop(place);
        ByteWriter body;
        body.put<uint64_t>(gone.key.trash);
        index_.append(IndexKind::gone, gone.key.id.value, body.out());
    }
    gone_.clear();
    append_all(changed.begin(), trash);
}

void ChunkTable::append_directory() {
    ByteWriter body;
    uint32_t count = 0;
    auto close = [&] {
        body.patch<uint32_t>(0, count);
        if (count > 0) index_.append(IndexKind::directory, 0, body.out());
        body = ByteWriter();
        body.put<uint32_t>(0);
        count = 0;
    };
    body.put<uint32_t>(0);
    for (const Entries* entries : {&living_, &trash_}) {
        for (const auto& [key, entry] : *entries) {
            if (entry.meta_at.bytes == 0) continue;
            put_entry(body, key, entry);
            if (++count == kDirectoryEntriesPerRecord) close();
        }
    }
    close();
}

Result<std::vector<FileRange>> ChunkTable::unloaded_owners(uint32_t file) {
    std::set<ChunkId> ids;
    LFS_TRY(index_.visit_file(file, [&ids](const IndexLog::Record& record) {
        if (record.kind == IndexKind::page) ids.emplace(record.key);
        return ok_status();
    }));
    std::vector<FileRange> ranges;
    const auto add = [&](const Entry* entry) {
        if (entry && !entry->chunk && entry->meta_at.file != file && ranges.size() < kMovesMin)
            index_.add_range(entry->meta_at, ranges);
    };
    for (const ChunkId id : ids) add(find({0, id}));
    for (const auto& [key, entry] : trash_) {
        if (ids.contains(key.id)) add(&entry);
    }
    return ranges;
}

Status ChunkTable::move_out_of(uint32_t file) {
    // As many as have changed and some more: this keeps pace, and no checkpoint takes long. The
    // rest goes with the next ones.
    const size_t most = 2 * dirty_.size() + kMovesMin;
    // A chunk may have been removed since the record was written, and live again.
    auto by_id = [](const ChunkKey& a, const ChunkKey& b) { return a.id < b.id; };
    std::vector<ChunkKey> removed;
    for (const auto& [key, entry] : trash_) removed.push_back(key);
    std::sort(removed.begin(), removed.end(), by_id);
    return index_.visit_file(file, [&](const IndexLog::Record& record) -> Status {
        if (dirty_.size() >= most) return ok_status();
        const ChunkKey living{0, ChunkId{record.key}};
        LFS_TRY(move_out(living, record));
        auto [key, end] = std::equal_range(removed.begin(), removed.end(), living, by_id);
        for (; key != end; ++key) LFS_TRY(move_out(*key, record));
        return ok_status();
    });
}

Status ChunkTable::move_out(const ChunkKey& key, const IndexLog::Record& record) {
    const Entry* entry = find(key);
    if (!entry || (record.kind == IndexKind::meta && entry->meta_at != record.place)) {
        return ok_status();
    }
    auto loaded = load(key);
    if (loaded.code() == Errc::corrupt || loaded.code() == Errc::not_found) return ok_status();
    LFS_ASSIGN(Chunk * chunk, std::move(loaded));
    if (record.kind == IndexKind::page) {
        const auto at = std::find(chunk->page_at.begin(), chunk->page_at.end(), record.place);
        if (at == chunk->page_at.end()) return ok_status();
        const auto number = static_cast<uint32_t>(at - chunk->page_at.begin());
        const Status status =
            load_pages(*chunk, number * kBlocksPerPage, (number + 1) * kBlocksPerPage);
        if (status.code() == Errc::corrupt) return ok_status();
        LFS_TRY(status);
        chunk->dirty_pages |= uint32_t{1} << number;
    }
    chunk->meta_dirty = true;
    mark_dirty(*chunk);
    return ok_status();
}

}  // namespace lumeofs::store
