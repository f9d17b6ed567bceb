// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/change_table.h"

#include <dirent.h>
#include <sqlite3.h>

#include <algorithm>
#include <utility>

#include "common/base/checksum.h"

namespace lumeofs::metad {
namespace {

// The values are seeds of stored hashes.
enum class ChangeKey : uint64_t {
    below_inode = 1,
    below_path = 2,
    file_in_path = 3,  // anything but a directory, directly in it
    directory_at_path = 4,
    linked_change = 5,
};
constexpr uint64_t kKeyOfAllReaders = 0;  // for gaps, and for records deeper than this:
constexpr size_t kIndexedDepthMax = 32;
constexpr uint64_t kBytesPerIndexRow = 32;

uint64_t change_key(ChangeKey kind, std::string_view path) {
    return checksum_seeded(as_view(path), static_cast<uint64_t>(kind));
}

Bytes packed_chain(std::span<const InodeId> chain) {
    Bytes bytes(chain.size() * sizeof(uint64_t));
    for (size_t i = 0; i < chain.size(); ++i) put_le(&bytes[i * sizeof(uint64_t)], chain[i].value);
    return bytes;
}

uint64_t change_key(InodeId directory) {
    uint8_t bytes[sizeof(uint64_t)];
    put_le(bytes, directory.value);
    return checksum_seeded(View(bytes), static_cast<uint64_t>(ChangeKey::below_inode));
}

uint64_t linked_change_key(const ChangeRow& row) {
    uint8_t bytes[4 * sizeof(uint64_t)];
    put_le(bytes, row.ino.value);
    put_le(bytes + 8, static_cast<uint64_t>(row.kind));
    put_le(bytes + 16, row.author.session.value);
    put_le(bytes + 24, row.author.uid ? uint64_t{*row.author.uid} : UINT64_MAX);
    return checksum_seeded(View(bytes), static_cast<uint64_t>(ChangeKey::linked_change));
}

using BlockIndex = std::map<uint64_t, uint64_t>;  // the bits of each key

void index_place(const ChangeRow& row, const ChangePlace& place, uint64_t bit, BlockIndex& index) {
    const std::string_view path = place.path;
    if (place.chain.size() > kIndexedDepthMax) {
        index[kKeyOfAllReaders] |= bit;
        return;
    }
    size_t end = 0;
    for (const InodeId directory : place.chain) {
        end = path.find('/', end + 1);
        index[change_key(directory)] |= bit;
        index[change_key(ChangeKey::below_path, path.substr(0, end))] |= bit;
    }
    const bool is_directory = row.type == DT_DIR || row.replaced_type == DT_DIR;
    index[is_directory ? change_key(ChangeKey::directory_at_path, path)
                       : change_key(ChangeKey::file_in_path, path.substr(0, end))] |= bit;
    if (is_directory && row.kind == wire::ChangeKind::attributes) index[change_key(row.ino)] |= bit;
}

BlockIndex index_of_block(std::span<const ChangeRow> rows) {
    BlockIndex index;
    for (const ChangeRow& row : rows) {
        const uint64_t bit = uint64_t{1} << (row.number % ChangeTable::kBlockRecords);
        if (row.kind == wire::ChangeKind::gap) {
            index[kKeyOfAllReaders] |= bit;
            continue;
        }
        if (row.is_linked) index[linked_change_key(row)] |= bit;
        if (row.place) index_place(row, *row.place, bit, index);
        if (row.old_place) index_place(row, *row.old_place, bit, index);
    }
    return index;
}

uint64_t stored_bytes_of(const ChangeRow& row) {
    constexpr uint64_t kFixedBytes = 64;
    const auto of = [](const std::optional<ChangePlace>& place) {
        return place ? place->path.size() + place->chain.size() * sizeof(uint64_t) : 0;
    };
    return kFixedBytes + of(row.place) + of(row.old_place) + row.author.host.size();
}

int64_t stored_uid(const ChangeAuthor& author) { return author.uid ? int64_t{*author.uid} : -1; }

ChangeAuthor read_change_author(const Statement::Cursor& row, int first) {
    ChangeAuthor author{{}, {}, row.u64(first + 1), row.text(first + 2)};
    if (row.i64(first) >= 0) author.uid = row.u32(first);
    return author;
}

ChangePlace read_change_place(const Statement::Cursor& row, int first) {
    ChangePlace place{row.text(first)};
    const View chain = row.blob(first + 1);
    for (size_t at = 0; at + sizeof(uint64_t) <= chain.size(); at += sizeof(uint64_t))
        place.chain.emplace_back(get_le<uint64_t>(&chain[at]));
    return place;
}

ChangeRow read_change(const Statement::Cursor& cursor) {
    ChangeRow row{cursor.u64(0),
                  cursor.i64(1),
                  static_cast<wire::ChangeKind>(cursor.u32(2)),
                  cursor.id<InodeId>(3),
                  cursor.u32(4)};
    if (row.ino) row.place = read_change_place(cursor, 5);
    if (row.kind == wire::ChangeKind::renamed) row.old_place = read_change_place(cursor, 7);
    row.replaced = cursor.id<InodeId>(9);
    row.replaced_type = cursor.u32(10);
    row.is_exchange = (cursor.u32(11) & 1) != 0;
    row.is_linked = (cursor.u32(11) & 2) != 0;
    row.author = read_change_author(cursor, 13);
    row.author.session = cursor.id<SessionId>(12);
    return row;
}

}  // namespace

ChangeTable::ChangeTable(Db& db, LateTables& late) : db_(db), late_(late) {
    if (!exists_in(db)) return;
    head_.has_tables = true;
    late_.select("SELECT * FROM change_head", [this](const Statement::Cursor& row) {
        head_ = {true,
                 row.u64(1),
                 row.u64(2),
                 row.u64(3),
                 row.u64(4),
                 row.i64(5),
                 row.i64(6),
                 row.i64(7),
                 row.flag(8)};
    });
}

// SQLite has the schema in memory, so this runs no statement.
bool ChangeTable::exists_in(Db& db) {
    if (db.failed()) return false;
    const int code = sqlite3_table_column_metadata(
        db.handle(), nullptr, "change_head", nullptr, nullptr, nullptr, nullptr, nullptr, nullptr);
    if (code != SQLITE_OK && code != SQLITE_ERROR) db.fail(Errc::io, sqlite3_errstr(code));
    return code == SQLITE_OK;
}

void ChangeTable::create() {
    if (!std::exchange(edit_head().has_tables, true)) db_.exec(kCreate);
}

ChangeLogHead& ChangeTable::edit_head() {
    is_head_dirty_ = true;
    return head_;
}

void ChangeTable::restore(const ChangeLogHead& earlier) { edit_head() = earlier; }

void ChangeTable::write_head() {
    if (!std::exchange(is_head_dirty_, false) || !head_.has_tables) return;
    late_.change("INSERT OR REPLACE INTO change_head VALUES(1,?1,?2,?3,?4,?5,?6,?7,?8)",
                 head_.last,
                 head_.dropped,
                 head_.restored,
                 head_.bytes,
                 head_.newest_time,
                 head_.dropped_time,
                 head_.early_time,
                 head_.lacked_space);
}

template <typename... Args>
std::vector<ChangeRow> ChangeTable::select(const char* sql, const Args&... args) {
    std::vector<ChangeRow> rows;
    const auto add = [&rows](const Statement::Cursor& row) { rows.push_back(read_change(row)); };
    if (head_.has_tables) late_.select(sql, add, args...);
    return rows;
}

std::vector<ChangeRow> ChangeTable::range(uint64_t first, uint64_t last) {
    return select(
        "SELECT * FROM change WHERE number BETWEEN ?1 AND ?2 ORDER BY number", first, last);
}

std::vector<ChangeRow> ChangeTable::of_inode(InodeId ino, uint64_t after) {
    return select(
        "SELECT * FROM change WHERE number>?1 AND ino=?2 ORDER BY number DESC", after, ino);
}

std::optional<ChangeRow> ChangeTable::first_from(uint64_t number) {
    auto rows = select("SELECT * FROM change WHERE number>=?1 ORDER BY number LIMIT 1", number);
    return rows.empty() ? std::nullopt : std::optional(std::move(rows.front()));
}

std::vector<ChangeRow> ChangeTable::last_linked(const ChangeRow& like, size_t limit) {
    const uint64_t keys[] = {linked_change_key(like)};
    std::vector<ChangeRow> run;
    for (uint64_t block = head_.last / kBlockRecords; block > 0;) {
        const uint64_t first = block * kBlockRecords;
        for (ChangeRow& row : select("SELECT * FROM change WHERE number BETWEEN ?1 AND ?2"
                                     " AND ino=?3 ORDER BY number DESC",
                                     std::max(first, head_.dropped + 1),
                                     first + kBlockRecords - 1,
                                     like.ino)) {
            if (row.is_linked && row.kind == like.kind && row.author == like.author &&
                (run.empty() || run.back().number == row.number + 1) && run.size() < limit)
                run.push_back(std::move(row));
        }
        if (!run.empty() && run.back().number != first) break;
        block =
            run.empty() ? find_block(keys, block - 1, true).value_or(Block()).number : block - 1;
    }
    return run;
}

std::vector<ChangeRow> ChangeTable::rows_of_block(uint64_t block) {
    return range(block * kBlockRecords, (block + 1) * kBlockRecords - 1);
}

void ChangeTable::reindex(uint64_t block,
                          std::span<const ChangeRow> before,
                          std::span<const ChangeRow> after) {
    if (block >= head_.last / kBlockRecords) return;
    const BlockIndex old = index_of_block(before), now = index_of_block(after);
    edit_head().bytes += kBytesPerIndexRow * (now.size() - old.size());
    for (const auto& [key, records] : old) {
        if (!now.contains(key))
            late_.change("DELETE FROM change_index WHERE key=?1 AND block=?2", key, block);
    }
    for (const auto& [key, records] : now)
        late_.change("INSERT OR REPLACE INTO change_index VALUES(?1,?2,?3)", key, block, records);
}

uint64_t ChangeTable::next_number() {
    const uint64_t number = ++edit_head().last;
    if (number % kBlockRecords == 0) {
        const uint64_t complete = number / kBlockRecords - 1;
        reindex(complete, {}, rows_of_block(complete));
    }
    return number;
}

void ChangeTable::append(ChangeRow& row) {
    row.number = next_number();
    head_.bytes += stored_bytes_of(row);
    head_.newest_time = row.time;
    const ChangePlace none;
    const ChangePlace& place = row.place ? *row.place : none;
    const ChangePlace& old_place = row.old_place ? *row.old_place : none;
    late_.change(
        "INSERT INTO change VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,?16)",
        row.number,
        row.time,
        static_cast<uint32_t>(row.kind),
        row.ino,
        row.type,
        place.path,
        packed_chain(place.chain),
        old_place.path,
        packed_chain(old_place.chain),
        row.replaced,
        row.replaced_type,
        (row.is_exchange ? 1u : 0u) | (row.is_linked ? 2u : 0u),
        row.author.session,
        stored_uid(row.author),
        row.author.credential,
        row.author.host);
}

void ChangeTable::remove(std::span<const ChangeRow> rows) {
    for (auto row = rows.begin(); row != rows.end();) {
        const uint64_t block = row->number / kBlockRecords;
        const bool is_indexed = block < head_.last / kBlockRecords;
        const auto before = is_indexed ? rows_of_block(block) : std::vector<ChangeRow>();
        for (; row != rows.end() && row->number / kBlockRecords == block; ++row) {
            late_.change("DELETE FROM change WHERE number=?1", row->number);
            edit_head().bytes -= stored_bytes_of(*row);
        }
        if (is_indexed) reindex(block, before, rows_of_block(block));
    }
}

std::optional<ChangeRow> ChangeTable::drop_oldest(Nanos until) {
    const std::optional<ChangeRow> oldest = first_from(0);
    if (!oldest) return std::nullopt;
    const uint64_t block = oldest->number / kBlockRecords;
    const std::vector<ChangeRow> rows = rows_of_block(block);
    size_t count = 0;
    for (; count < rows.size() && rows[count].time <= until; ++count)
        edit_head().bytes -= stored_bytes_of(rows[count]);
    if (count == 0) return std::nullopt;
    late_.change("DELETE FROM change WHERE number<=?1", rows[count - 1].number);
    reindex(block, rows, std::span(rows).subspan(count));
    return rows[count - 1];
}

std::vector<uint64_t> ChangeTable::keys_below(InodeId directory) {
    return {kKeyOfAllReaders, change_key(directory)};
}

std::vector<uint64_t> ChangeTable::keys_at(std::string_view path) {
    std::vector<uint64_t> keys{
        kKeyOfAllReaders,
        change_key(ChangeKey::below_path, path),
        change_key(ChangeKey::file_in_path, path.substr(0, path.rfind('/')))};
    size_t end = 0;
    for (size_t depth = 0; depth <= kIndexedDepthMax && end < path.size(); ++depth) {
        end = path.find('/', end + 1);
        keys.push_back(change_key(ChangeKey::directory_at_path, path.substr(0, end)));
    }
    return keys;
}

std::optional<ChangeTable::Block> ChangeTable::find_block(std::span<const uint64_t> keys,
                                                          uint64_t from,
                                                          bool backwards) {
    std::optional<Block> nearest;
    const auto take = [&](const Statement::Cursor& row) {
        const uint64_t block = row.u64(0);
        if (!nearest || (backwards ? block > nearest->number : block < nearest->number))
            nearest = Block{block};
        if (block == nearest->number) nearest->records |= row.u64(1);
    };
    const char* sql = backwards ? "SELECT block, records FROM change_index WHERE key=?1"
                                  " AND block<=?2 ORDER BY block DESC LIMIT 1"
                                : "SELECT block, records FROM change_index WHERE key=?1"
                                  " AND block>=?2 ORDER BY block LIMIT 1";
    for (const uint64_t key : keys) {
        if (head_.has_tables) late_.select(sql, take, key, from);
    }
    return nearest;
}

void ChangeTable::save_trash_author(uint64_t entry, const ChangeAuthor& author) {
    late_.change("INSERT OR REPLACE INTO trash_author VALUES(?1,?2,?3,?4)",
                 entry,
                 stored_uid(author),
                 author.credential,
                 author.host);
}

void ChangeTable::remove_trash_author(uint64_t entry) {
    if (head_.has_tables) late_.change("DELETE FROM trash_author WHERE entry=?1", entry);
}

std::optional<ChangeAuthor> ChangeTable::trash_author(uint64_t entry) {
    std::optional<ChangeAuthor> author;
    const auto take = [&](const Statement::Cursor& row) { author = read_change_author(row, 1); };
    if (head_.has_tables) late_.select("SELECT * FROM trash_author WHERE entry=?1", take, entry);
    return author;
}

}  // namespace lumeofs::metad
