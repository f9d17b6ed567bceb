// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/checks/digest.h"

#include <fmt/format.h>
#include <sqlite3.h>

#include <algorithm>
#include <iterator>
#include <numeric>
#include <vector>

#include "common/base/checksum.h"
#include "metad/namespace/tables/overwriter_table.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

namespace {

void append(Bytes* bytes, const void* data, size_t size) {
    const auto* at = static_cast<const uint8_t*>(data);
    bytes->insert(bytes->end(), at, at + size);
}

void append_column(Bytes* bytes, sqlite3_stmt* stmt, int column) {
    const int type = sqlite3_column_type(stmt, column);
    bytes->push_back(static_cast<uint8_t>(type));
    if (type == SQLITE_INTEGER) {
        const int64_t value = sqlite3_column_int64(stmt, column);
        append(bytes, &value, sizeof value);
        return;
    }
    const void* data = sqlite3_column_blob(stmt, column);
    const uint64_t size = static_cast<uint64_t>(sqlite3_column_bytes(stmt, column));
    append(bytes, &size, sizeof size);
    if (size > 0) append(bytes, data, size);
}

constexpr uint64_t kEncoding = 1;  // of append_column(): raise it with every change
constexpr size_t kTables = std::size(kDigestOrder);
constexpr size_t kParts = kTables + std::size(kIndexOrder);  // without late tables
constexpr size_t kPartsWithLate = kParts + std::size(kLateOrder);
constexpr size_t kOverwriterPart = kPartsWithLate + std::size(kChangeLogOrder);

const TableOrder& table_of(size_t part) {
    if (part == kOverwriterPart) return kOverwriterOrder;
    if (part >= kPartsWithLate) return kChangeLogOrder[part - kPartsWithLate];
    if (part >= kParts) return kLateOrder[part - kParts];
    return part >= kTables ? kIndexOrder[part - kTables] : kDigestOrder[part];
}
bool is_index(size_t part) { return part >= kTables && part < kParts; }
// Ascending.
std::vector<size_t> parts_in(Db& db) {
    std::vector<size_t> parts(!LateTables(db).exist()      ? kParts
                              : ChangeTable::exists_in(db) ? kOverwriterPart
                                                           : kPartsWithLate);
    std::iota(parts.begin(), parts.end(), 0);
    if (OverwriterTable::exists_in(db)) parts.push_back(kOverwriterPart);
    return parts;
}

// Binds the values that append_column() wrote; false if they are not as many as it takes.
bool bind_place(sqlite3_stmt* stmt, View values) {
    for (int i = 1; i <= sqlite3_bind_parameter_count(stmt); ++i) {
        if (values.size() < 1 + sizeof(uint64_t)) return false;
        const int type = values[0];
        const uint64_t value = get_le<uint64_t>(values.data() + 1);
        values = values.subspan(1 + sizeof value);
        if (type == SQLITE_INTEGER) {
            sqlite3_bind_int64(stmt, i, static_cast<int64_t>(value));
            continue;
        }
        if (type != SQLITE_BLOB || values.size() < value) return false;
        sqlite3_bind_blob64(stmt,
                            i,
                            value > 0 ? static_cast<const void*>(values.data()) : "",
                            value,
                            SQLITE_TRANSIENT);
        values = values.subspan(value);
    }
    return values.empty();
}

std::string sql_of(size_t part, bool from_start) {
    const bool index = is_index(part);
    const TableOrder& table = table_of(part);
    const std::string_view order = table.order;
    std::string values = "?";
    for (char c : order) values += c == ',' ? ", ?" : "";
    return fmt::format("SELECT {}{} FROM {}{} ORDER BY {}",
                       order,
                       index ? "" : ", *",
                       table.table,
                       from_start ? "" : fmt::format(" WHERE ({}) > ({})", order, values),
                       order);
}

int keys_of(size_t part) {
    const TableOrder& table = table_of(part);
    const std::string_view order = table.order;
    return 1 + static_cast<int>(std::count(order.begin(), order.end(), ','));
}

}  // namespace

Result<Compared> compare_rows(Db& db, View place, uint64_t seed) {
    const std::vector<size_t> parts = parts_in(db);
    auto next = place.empty() ? parts.end() : std::ranges::find(parts, size_t{place[0]});
    View after = next == parts.end() ? View() : place.subspan(1);
    if (next == parts.end()) next = parts.begin();
    Compared result;
    result.digest = seed;
    uint32_t rows = 0;
    size_t bytes = 0;
    Bytes row;
    for (; next != parts.end(); ++next, after = {}) {
        const size_t part = *next;
        const auto table = static_cast<uint8_t>(part);
        result.digest = checksum_seeded(View(&table, 1), result.digest);
        sqlite3_stmt* stmt = nullptr;
        const std::string sql = sql_of(part, after.empty());
        int code = sqlite3_prepare_v2(db.handle(), sql.c_str(), -1, &stmt, nullptr);
        if (code == SQLITE_OK && !bind_place(stmt, after)) code = SQLITE_MISMATCH;
        const int keys = keys_of(part);
        while (code == SQLITE_OK || code == SQLITE_ROW) {
            code = sqlite3_step(stmt);
            if (code != SQLITE_ROW) break;
            row.clear();
            for (int i = 0; i < sqlite3_column_count(stmt); ++i) append_column(&row, stmt, i);
            result.digest = checksum_seeded(row, result.digest);
            bytes += row.size();
            if (++rows < kRowsPerComparison && bytes < kBytesPerComparison) continue;
            result.next = {static_cast<uint8_t>(part)};
            for (int i = 0; i < keys; ++i) append_column(&result.next, stmt, i);
            sqlite3_finalize(stmt);
            return result;
        }
        sqlite3_finalize(stmt);
        if (code == SQLITE_DONE) continue;
        db.fail(Errc::io, fmt::format("comparing {}: {}", sql, sqlite3_errstr(code)));
        return db.error();
    }
    return result;
}

uint64_t digest_revision() {
    static const uint64_t revision = [] {
        uint64_t sum = kEncoding;
        for (const char* create : kCreateStatements) sum = checksum_seeded(as_view(create), sum);
        for (size_t part = 0; part < kParts; ++part) {
            sum = checksum_seeded(as_view(sql_of(part, true)), sum);
        }
        return sum;
    }();
    return revision;
}

Result<uint64_t> digest_of(Db& db) {
    db.ensure_read();
    uint64_t digest = 0;
    Bytes bytes;
    for (const size_t part : parts_in(db)) {
        if (is_index(part)) continue;
        const TableOrder& table = table_of(part);
        digest = checksum_seeded(as_view(table.table), digest);
        const std::string sql =
            fmt::format("SELECT * FROM {} ORDER BY {}", table.table, table.order);
        sqlite3_stmt* stmt = nullptr;
        int code = sqlite3_prepare_v2(db.handle(), sql.c_str(), -1, &stmt, nullptr);
        while (code == SQLITE_OK || code == SQLITE_ROW) {
            code = sqlite3_step(stmt);
            if (code != SQLITE_ROW) break;
            bytes.clear();
            for (int i = 0; i < sqlite3_column_count(stmt); ++i) append_column(&bytes, stmt, i);
            digest = checksum_seeded(bytes, digest);
        }
        sqlite3_finalize(stmt);
        if (code != SQLITE_DONE) {
            db.fail(Errc::io, fmt::format("digest of {}: {}", table.table, sqlite3_errstr(code)));
            return db.error();
        }
    }
    return digest;
}

}  // namespace lumeofs::metad
