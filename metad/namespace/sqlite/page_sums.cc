// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/page_sums.h"

#include <fmt/format.h>
#include <sqlite3.h>

#include <array>
#include <cstring>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/namespace/sqlite/copy_witness.h"
#include "metad/namespace/sqlite/page_loader.h"

namespace lumeofs::metad {

struct PageSums::Shared {
    Shared(sqlite3_vfs* files, const std::function<bool(uint64_t)>& room)
        : below(files), witness(files, room), make_room(room) {}

    sqlite3_vfs* below;
    WalIndex index;
    CopyWitness witness;
    std::function<bool(uint64_t)> make_room;
};

namespace {

constexpr int kPage = PageSums::kPageBytes;
constexpr int kSummed = kPage - PageSums::kReservedBytes;
// SQLite locks bytes of this page and never writes it; a read of the raw file meets it as a hole.
constexpr sqlite3_int64 kLockPageAt = 0x40000000;

// The WAL: a header, then frames of a header and a page (sqlite.org/fileformat2.html, 4).
constexpr sqlite3_int64 kWalHeader = 32;
constexpr sqlite3_int64 kFrameHeader = 24;
constexpr sqlite3_int64 kFrame = kFrameHeader + kPage;

constexpr int kStep = 1 << 20;  // by which a file grows on a full disk
// SQLite's unix VFS keeps only 17 bits of the length of a write.
constexpr std::array<uint8_t, 64 << 10> kZeros{};
// SQLite peeks into the header before it reads the first page, also in an empty file.
constexpr sqlite3_int64 kDatabaseHeader = 100;

enum class Kind : uint8_t { database, wal, other };

// The file below follows in the same memory.
struct SummedFile {
    sqlite3_file base;
    Kind kind;
    const char* path;
    PageSums::Shared* shared;
    WalIndex::Held held;
    PageLoader* loader;  // null: reads block
};

SummedFile& of(sqlite3_file* file) { return *reinterpret_cast<SummedFile*>(file); }
sqlite3_file* below(sqlite3_file* file) {
    return reinterpret_cast<sqlite3_file*>(reinterpret_cast<SummedFile*>(file) + 1);
}
PageSums::Shared& shared(sqlite3_vfs* vfs) {
    return *static_cast<PageSums::Shared*>(vfs->pAppData);
}
sqlite3_vfs* below(sqlite3_vfs* vfs) { return shared(vfs).below; }

// A missing page must end only its statement. After SQLITE_IOERR, FULL, NOMEM or INTERRUPT, SQLite
// would roll back the whole transaction (sqlite3VdbeHalt), and after BUSY it could sleep.
int read_below(sqlite3_file* file, void* into, int amount, sqlite3_int64 offset) {
    if (PageLoader* loader = of(file).loader) {
        const PageLoader::Outcome outcome =
            loader->read(of(file).kind == Kind::wal ? PageLoader::wal : PageLoader::database,
                         static_cast<uint64_t>(offset),
                         {static_cast<uint8_t*>(into), static_cast<size_t>(amount)});
        if (outcome == PageLoader::Outcome::done) return SQLITE_OK;
        if (outcome == PageLoader::Outcome::missing) return SQLITE_PERM;
    }
    return below(file)->pMethods->xRead(below(file), into, amount, offset);
}

uint64_t sum_of(const uint8_t* page, sqlite3_int64 offset) {
    return checksum_seeded({page, kSummed}, static_cast<uint64_t>(offset / kPage) + 1);
}

int damaged(const SummedFile& file, sqlite3_int64 offset) {
    LFS_LOG(error, "{} is damaged: the page at byte {} is not what was written", file.path, offset);
    return SQLITE_IOERR_DATA;
}

int check_pages(const SummedFile& file, const uint8_t* bytes, int amount, sqlite3_int64 offset) {
    if (planted_bug("ns.pages_unchecked")) return SQLITE_OK;
    for (int at = 0; at < amount; at += kPage) {
        const uint8_t* page = bytes + at;
        if (offset + at == kLockPageAt) continue;
        if (sum_of(page, offset + at) != get_le<uint64_t>(page + kSummed)) {
            return damaged(file, offset + at);
        }
    }
    return SQLITE_OK;
}

struct WalSum {
    uint32_t first = 0;
    uint32_t second = 0;
    bool operator==(const WalSum&) const = default;
};

uint32_t get_be(const uint8_t* at) {
    return uint32_t{at[0]} << 24 | uint32_t{at[1]} << 16 | uint32_t{at[2]} << 8 | at[3];
}

// SQLite's own sum of the WAL, over words in the machine's order.
WalSum wal_sum(WalSum sum, const uint8_t* bytes, size_t size) {
    for (size_t i = 0; i < size; i += 8) {
        uint32_t words[2];
        std::memcpy(words, bytes + i, sizeof words);
        sum.first += words[0] + sum.second;
        sum.second += words[1] + sum.first;
    }
    return sum;
}

// A frame's sum goes on from that of the frame before it, the first one's from the header's.
int check_frame(sqlite3_file* file, const uint8_t* page, sqlite3_int64 page_at) {
    const sqlite3_int64 frame_at = page_at - kFrameHeader;
    const sqlite3_int64 before_at = frame_at == kWalHeader ? 24 : frame_at - kFrame + 16;
    uint8_t before[8];
    uint8_t header[kFrameHeader];
    int code = read_below(file, before, sizeof before, before_at);
    if (code == SQLITE_OK) code = read_below(file, header, sizeof header, frame_at);
    if (code != SQLITE_OK) return code;
    WalSum sum{get_be(before), get_be(before + 4)};
    sum = wal_sum(sum, header, 8);
    sum = wal_sum(sum, page, kPage);
    const bool good = sum == WalSum{get_be(header + 16), get_be(header + 20)};
    return good ? SQLITE_OK : damaged(of(file), page_at);
}

// From release 3.45 on, SQLite reads parts of overflow pages directly, past its page cache.
int read_partial_pages(sqlite3_file* file, void* into, int amount, sqlite3_int64 offset) {
    const auto skipped = static_cast<int>(offset % kPage);
    const int size = (skipped + amount + kPage - 1) / kPage * kPage;
    Bytes pages(static_cast<size_t>(size));
    int code = read_below(file, pages.data(), size, offset - skipped);
    if (code == SQLITE_OK || code == SQLITE_IOERR_SHORT_READ)
        code = check_pages(of(file), pages.data(), size, offset - skipped);
    if (code == SQLITE_OK) std::memcpy(into, pages.data() + skipped, static_cast<size_t>(amount));
    return code;
}

int x_read(sqlite3_file* file, void* into, int amount, sqlite3_int64 offset) {
    const bool has_pages = of(file).kind == Kind::database && offset + amount > kDatabaseHeader;
    if (has_pages && (offset % kPage != 0 || amount % kPage != 0))
        return read_partial_pages(file, into, amount, offset);
    const int code = read_below(file, into, amount, offset);
    if (code != SQLITE_OK) return code;
    const auto* bytes = static_cast<const uint8_t*>(into);
    if (has_pages) return check_pages(of(file), bytes, amount, offset);
    if (of(file).kind != Kind::wal) return SQLITE_OK;
    const bool frame_page = amount == kPage && (offset - kWalHeader) % kFrame == kFrameHeader;
    return frame_page ? check_frame(file, bytes, offset) : SQLITE_OK;
}

// Appends zeros until the file reaches `end` or the disk is full.
void grow_to(sqlite3_file* file, sqlite3_int64 end) {
    const sqlite3_io_methods& io = *below(file)->pMethods;
    constexpr auto kPiece = static_cast<int>(kZeros.size());
    sqlite3_int64 at = 0;
    if (io.xFileSize(below(file), &at) != SQLITE_OK) return;
    while (at < end && io.xWrite(below(file), kZeros.data(), kPiece, at) == SQLITE_OK) at += kPiece;
}

int write_with_room(sqlite3_file* file, const void* from, int amount, sqlite3_int64 offset) {
    const std::function<bool(uint64_t)>& make_room = of(file).shared->make_room;
    const auto write = [&](const void* bytes, int size) {
        return below(file)->pMethods->xWrite(below(file), bytes, size, offset);
    };
    int code = write(from, amount);
    while (code == SQLITE_FULL && make_room && make_room(kStep)) {
        // The WAL grows by some pages now and then, and nothing stands behind its end: all of the
        // step is taken at once, or others take the rest.
        if (of(file).kind == Kind::wal) grow_to(file, offset + kStep);
        code = write(from, amount);
    }
    return code;
}

// The second page is the first table's: that of the state row.
int read_mark(sqlite3_file* file, CopyWitness::Mark* mark) {
    const sqlite3_io_methods& io = *below(file)->pMethods;
    uint8_t sum[PageSums::kReservedBytes] = {};
    sqlite3_int64 size = 0;
    int code = io.xFileSize(below(file), &size);
    if (code == SQLITE_OK && size >= 2 * kPage)
        code = io.xRead(below(file), sum, sizeof sum, kPage + kSummed);
    *mark = {get_le<uint64_t>(sum), static_cast<uint64_t>(size)};
    return code;
}

// SQLite writes and syncs the main file in checkpoints only, once it has a WAL. It syncs only
// when all frames are copied.
int tell_witness(sqlite3_file* file, bool whole) {
    const WalFrames frames = of(file).shared->index.being_copied();
    if (frames.count == 0) return SQLITE_OK;
    std::optional<CopyWitness::Mark> mark;
    const int code = whole ? read_mark(file, &mark.emplace(CopyWitness::Mark{})) : SQLITE_OK;
    return code == SQLITE_OK ? of(file).shared->witness.note(of(file).path, frames, mark) : code;
}

int x_write(sqlite3_file* file, const void* from, int amount, sqlite3_int64 offset) {
    if (of(file).kind != Kind::database || amount != kPage) {
        return write_with_room(file, from, amount, offset);
    }
    if (const int code = tell_witness(file, false); code != SQLITE_OK) return code;
    std::array<uint8_t, kPage> page;
    std::memcpy(page.data(), from, kSummed);
    put_le(page.data() + kSummed, sum_of(page.data(), offset));
    return write_with_room(file, page.data(), amount, offset);
}

int x_close(sqlite3_file* file) {
    of(file).shared->index.disown_file(file);
    return below(file)->pMethods->xClose(below(file));
}
int x_truncate(sqlite3_file* file, sqlite3_int64 size) {
    return below(file)->pMethods->xTruncate(below(file), size);
}
int x_sync(sqlite3_file* file, int flags) {
    const int code = below(file)->pMethods->xSync(below(file), flags);
    return code == SQLITE_OK && of(file).kind == Kind::database ? tell_witness(file, true) : code;
}
int x_file_size(sqlite3_file* file, sqlite3_int64* size) {
    return below(file)->pMethods->xFileSize(below(file), size);
}
// Nobody outside may open the file, whatever SQLite would allow now: our WAL index is ours alone.
int x_lock(sqlite3_file* file, int /*level*/) {
    if (!of(file).shared->index.own_file(file)) return SQLITE_OK;
    const sqlite3_io_methods& io = *below(file)->pMethods;
    int code = io.xLock(below(file), SQLITE_LOCK_SHARED);
    if (code == SQLITE_OK) code = io.xLock(below(file), SQLITE_LOCK_EXCLUSIVE);
    if (code == SQLITE_OK) return code;
    io.xUnlock(below(file), SQLITE_LOCK_NONE);
    of(file).shared->index.disown_file(file);
    return code;
}
int x_unlock(sqlite3_file* /*file*/, int /*level*/) { return SQLITE_OK; }
int x_check_reserved(sqlite3_file* /*file*/, int* out) {
    *out = 0;
    return SQLITE_OK;
}
int x_control(sqlite3_file* file, int op, void* arg) {
    return below(file)->pMethods->xFileControl(below(file), op, arg);
}
int x_sector_size(sqlite3_file* file) { return below(file)->pMethods->xSectorSize(below(file)); }
int x_characteristics(sqlite3_file* file) {
    return below(file)->pMethods->xDeviceCharacteristics(below(file));
}
int x_shm_map(sqlite3_file* file, int region, int size, int extend, void volatile** out) {
    *out = of(file).shared->index.map(region, size, extend != 0);
    return SQLITE_OK;
}
int x_shm_lock(sqlite3_file* file, int offset, int count, int flags) {
    SummedFile& mine = of(file);
    if ((flags & SQLITE_SHM_UNLOCK) != 0) {
        mine.shared->index.unlock(mine.held, offset, count);
        return SQLITE_OK;
    }
    const bool exclusive = (flags & SQLITE_SHM_EXCLUSIVE) != 0;
    return mine.shared->index.lock(mine.held, offset, count, exclusive) ? SQLITE_OK : SQLITE_BUSY;
}
void x_shm_barrier(sqlite3_file* file) { of(file).shared->index.barrier(); }
int x_shm_unmap(sqlite3_file* file, int /*remove*/) {
    of(file).shared->index.unlock(of(file).held, 0, WalIndex::kLocks);
    return SQLITE_OK;
}

const sqlite3_io_methods kMethods = {2,
                                     x_close,
                                     x_read,
                                     x_write,
                                     x_truncate,
                                     x_sync,
                                     x_file_size,
                                     x_lock,
                                     x_unlock,
                                     x_check_reserved,
                                     x_control,
                                     x_sector_size,
                                     x_characteristics,
                                     x_shm_map,
                                     x_shm_lock,
                                     x_shm_barrier,
                                     x_shm_unmap,
                                     nullptr,
                                     nullptr};

int x_open(sqlite3_vfs* vfs, const char* path, sqlite3_file* file, int flags, int* out_flags) {
    file->pMethods = nullptr;
    const int code = below(vfs)->xOpen(below(vfs), path, below(file), flags, out_flags);
    if (code != SQLITE_OK) {
        if (below(file)->pMethods != nullptr) below(file)->pMethods->xClose(below(file));
        return code;
    }
    of(file).kind = (flags & SQLITE_OPEN_MAIN_DB) != 0 ? Kind::database
                    : (flags & SQLITE_OPEN_WAL) != 0   ? Kind::wal
                                                       : Kind::other;
    of(file).path = path;  // SQLite keeps it for as long as the file is open
    of(file).shared = &shared(vfs);
    of(file).held = {};
    of(file).loader = nullptr;
    of(file).base.pMethods = &kMethods;
    return SQLITE_OK;
}

int x_delete(sqlite3_vfs* vfs, const char* path, int sync_dir) {
    return below(vfs)->xDelete(below(vfs), path, sync_dir);
}
int x_access(sqlite3_vfs* vfs, const char* path, int flags, int* out) {
    return below(vfs)->xAccess(below(vfs), path, flags, out);
}
int x_full_path(sqlite3_vfs* vfs, const char* path, int size, char* out) {
    return below(vfs)->xFullPathname(below(vfs), path, size, out);
}
int x_randomness(sqlite3_vfs* vfs, int size, char* out) {
    return below(vfs)->xRandomness(below(vfs), size, out);
}
int x_sleep(sqlite3_vfs* vfs, int micros) { return below(vfs)->xSleep(below(vfs), micros); }
int x_current_time(sqlite3_vfs* vfs, double* days) {
    return below(vfs)->xCurrentTime(below(vfs), days);
}
int x_last_error(sqlite3_vfs* vfs, int size, char* out) {
    return below(vfs)->xGetLastError(below(vfs), size, out);
}

}  // namespace

PageSums::PageSums(const std::string& below, std::function<bool(uint64_t)> make_room)
    : name_(below), vfs_(std::make_unique<sqlite3_vfs>()) {
    sqlite3_vfs* files = sqlite3_vfs_find(below.empty() ? nullptr : below.c_str());
    if (files == nullptr) return;  // the open will say so
    name_ = fmt::format("lumeofs-sums-{}", static_cast<const void*>(this));
    vfs_->iVersion = 1;
    vfs_->szOsFile = static_cast<int>(sizeof(SummedFile)) + files->szOsFile;
    vfs_->mxPathname = files->mxPathname;
    vfs_->zName = name_.c_str();
    shared_ = std::make_unique<Shared>(files, make_room);
    vfs_->pAppData = shared_.get();
    vfs_->xOpen = x_open;
    vfs_->xDelete = x_delete;
    vfs_->xAccess = x_access;
    vfs_->xFullPathname = x_full_path;
    vfs_->xRandomness = x_randomness;
    vfs_->xSleep = x_sleep;
    vfs_->xCurrentTime = x_current_time;
    vfs_->xGetLastError = x_last_error;
    sqlite3_vfs_register(vfs_.get(), 0);
}

int PageSums::revision_named(View start) {
    constexpr size_t kRevisionAt = 60, kApplicationAt = 68;
    if (start.size() < size_t{kPage} || std::memcmp(&start[kApplicationAt], "LUME", 4) != 0)
        return 0;
    const uint32_t named = get_be(&start[kRevisionAt]);
    if (named > UINT8_MAX) return 0;
    std::array<uint8_t, kPage> page;
    std::memcpy(page.data(), start.data(), kPage);
    for (uint8_t written = 0; written < named; ++written) {
        page[kRevisionAt + 3] = written;
        if (sum_of(page.data(), 0) == get_le<uint64_t>(&page[kSummed])) return written;
    }
    return static_cast<int>(named);
}

int PageSums::revision_in_file(sqlite3* connection) {
    sqlite3_file* file = nullptr;
    sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    std::array<uint8_t, kPage> page;
    const bool is_read =
        file && file->pMethods &&
        below(file)->pMethods->xRead(below(file), page.data(), kPage, 0) == SQLITE_OK;
    return is_read ? revision_named(page) : 0;
}

Result<bool> PageSums::drop_void_wal(sqlite3* connection, bool is_new) {
    sqlite3_file* file = nullptr;
    sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    const std::string database = of(file).path;
    CopyWitness& witness = shared_->witness;
    if (is_new) {  // what it says is of a database that is gone
        LFS_TRY(witness.remove(database + CopyWitness::kSuffix));
        return false;
    }
    CopyWitness::Mark mark;
    if (read_mark(file, &mark) != SQLITE_OK) return Status(Errc::io, "cannot be read");
    LFS_ASSIGN(const bool is_void, witness.is_wal_void(database, mark, shared_->index.committed()));
    if (!is_void) return false;
    LFS_LOG(warn, "{}-wal is damaged, and is dropped: the database is whole without it", database);
    LFS_TRY(witness.remove(database + "-wal"));
    return true;
}

void PageSums::attach(sqlite3* connection, PageLoader* loader) {
    for (const int which : {SQLITE_FCNTL_FILE_POINTER, SQLITE_FCNTL_JOURNAL_POINTER}) {
        sqlite3_file* file = nullptr;
        sqlite3_file_control(connection, "main", which, &file);
        if (file != nullptr && file->pMethods == &kMethods) of(file).loader = loader;
    }
}

PageSums::~PageSums() { sqlite3_vfs_unregister(vfs_.get()); }

}  // namespace lumeofs::metad
