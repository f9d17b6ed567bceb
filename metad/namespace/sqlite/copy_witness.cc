// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/copy_witness.h"

#include <endian.h>
#include <fmt/format.h>
#include <sqlite3.h>

#include <array>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/checksum.h"
#include "common/base/planted_bug.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kWitnessSummed = 32;
constexpr int kWitnessBytes = 40;
constexpr uint64_t kWitnessRoom = 64 << 10;
using WitnessBytes = std::array<uint8_t, kWitnessBytes>;

// Opens a file of the VFS for as long as `use` runs. One that may have to be made counts as a
// journal, whose name SQLite syncs with it.
template <typename Use>
int with_file(sqlite3_vfs* files, std::string path, bool make, Use use) {
    std::vector<uint64_t> memory(static_cast<size_t>(files->szOsFile) / 8 + 1);
    auto* file = reinterpret_cast<sqlite3_file*>(memory.data());
    path.push_back('\0');  // a list of parameters follows a name
    const int flags =
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_SUPER_JOURNAL | (make ? SQLITE_OPEN_CREATE : 0);
    int code = files->xOpen(files, path.c_str(), file, flags, nullptr);
    if (code == SQLITE_OK) code = use(file, *file->pMethods);
    if (file->pMethods != nullptr) file->pMethods->xClose(file);
    return code;
}

// The first half of the salt counts how often the WAL has begun anew. A new file draws it.
bool is_older(uint64_t salt, uint64_t than) {
    const auto starts = [](uint64_t of) { return be32toh(static_cast<uint32_t>(of >> 32)); };
    return starts(than) - starts(salt) - 1 < 1 << 16;
}

}  // namespace

int CopyWitness::note(const char* database, WalFrames frames, std::optional<Mark> whole) {
    if (durable_ == Record{frames, whole}) return SQLITE_OK;
    const bool first = !std::exchange(durable_, std::nullopt);
    WitnessBytes bytes;
    put_le(bytes.data(), frames.salt);
    put_le(bytes.data() + 8, frames.count);
    put_le(bytes.data() + 12, uint32_t{whole.has_value()});
    put_le(bytes.data() + 16, whole ? whole->sum : 0);
    put_le(bytes.data() + 24, whole ? whole->bytes : 0);
    put_le(bytes.data() + kWitnessSummed, checksum({bytes.data(), kWitnessSummed}));
    const auto write = [&](sqlite3_file* file, const sqlite3_io_methods& io) {
        const int code = io.xWrite(file, bytes.data(), kWitnessBytes, 0);
        return code == SQLITE_OK ? io.xSync(file, SQLITE_SYNC_NORMAL) : code;
    };
    const std::string path = std::string(database) + kSuffix;
    int code = with_file(files_, path, first, write);
    if (code == SQLITE_CANTOPEN) {  // it was deleted, or there is no room for its name
        if (make_room_) make_room_(kWitnessRoom);
        code = with_file(files_, path, true, write);
    }
    while (code == SQLITE_FULL && make_room_ && make_room_(kWitnessRoom)) {
        code = with_file(files_, path, true, write);
    }
    if (code == SQLITE_OK) durable_ = {frames, whole};
    return code;
}

std::optional<CopyWitness::Record> CopyWitness::read(const std::string& path) {
    WitnessBytes bytes{};
    const auto read = [&](sqlite3_file* file, const sqlite3_io_methods& io) {
        return io.xRead(file, bytes.data(), kWitnessBytes, 0);
    };
    if (with_file(files_, path, false, read) != SQLITE_OK) return std::nullopt;
    const uint64_t sum = checksum({bytes.data(), kWitnessSummed});
    if (sum != get_le<uint64_t>(bytes.data() + kWitnessSummed)) return std::nullopt;
    const Mark mark{get_le<uint64_t>(bytes.data() + 16), get_le<uint64_t>(bytes.data() + 24)};
    return Record{{get_le<uint64_t>(bytes.data()), get_le<uint32_t>(bytes.data() + 8)},
                  get_le<uint32_t>(bytes.data() + 12) != 0 ? std::optional(mark) : std::nullopt};
}

Result<bool> CopyWitness::is_wal_void(const std::string& database, Mark main, WalFrames found) {
    const std::optional<Record> said = read(database + kSuffix);
    if (!said || planted_bug("ns.short_wal_believed")) return false;
    if (said->whole && (main.sum != said->whole->sum || main.bytes < said->whole->bytes)) {
        return Status(Errc::corrupt, "it is not what its last checkpoint has left: older, or cut");
    }
    const uint32_t left = found.salt == said->frames.salt ? found.count : 0;
    if (left >= said->frames.count) return false;
    if (said->whole)
        return left > 0 || (found.count > 0 && is_older(found.salt, said->frames.salt));
    return Status(
        Errc::corrupt,
        fmt::format("a checkpoint was copying {} pages from its WAL, and {} are left there",
                    said->frames.count,
                    left));
}

Status CopyWitness::remove(const std::string& path) {
    const int code = files_->xDelete(files_, path.c_str(), 1);
    if (code == SQLITE_OK || code == SQLITE_IOERR_DELETE_NOENT) return Status();
    return Status(Errc::io, fmt::format("cannot remove {}: {}", path, sqlite3_errstr(code)));
}

}  // namespace lumeofs::metad
