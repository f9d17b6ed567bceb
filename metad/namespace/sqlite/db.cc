// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/db.h"

#include <fmt/format.h>
#include <sqlite3.h>

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "metad/namespace/sqlite/page_loader.h"

namespace lumeofs::metad {

namespace {

constexpr int kApplicationId = 0x4C554D45;  // "LUME"
constexpr int kOpenFlags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;

int on_wal_commit(void* pages, sqlite3* /*db*/, const char* /*name*/, int count) {
    *static_cast<uint64_t*>(pages) = static_cast<uint64_t>(count);
    return SQLITE_OK;
}

// The number that a PRAGMA or a one-value SELECT gives; -1 if it gives none.
int64_t ask(sqlite3* handle, const char* sql) {
    sqlite3_stmt* stmt = nullptr;
    int64_t value = -1;
    if (sqlite3_prepare_v2(handle, sql, -1, &stmt, nullptr) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        value = sqlite3_column_int64(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return value;
}

Errc errc_of(int code) {
    const int primary = code & 0xff;
    if (code == SQLITE_IOERR_DATA) return Errc::corrupt;
    if (primary == SQLITE_CORRUPT || primary == SQLITE_NOTADB) return Errc::corrupt;
    if (primary == SQLITE_FULL) return Errc::nospc;
    if (primary == SQLITE_BUSY || primary == SQLITE_LOCKED) return Errc::busy;
    return Errc::io;
}

Status other_revision(int64_t revision) {
    return Status(Errc::config,
                  fmt::format("format revision {}, this program knows {}: start the release of "
                              "lumeofs-metad that has written it",
                              revision,
                              Db::kRevision));
}

}  // namespace

void Db::tune_library() { sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0); }

Result<std::unique_ptr<Db>> Db::open(const DbOptions& options) {
    std::unique_ptr<Db> db(new Db());
    db->in_memory_ = options.path.empty();
    db->path_ = options.path;
    db->vfs_ = options.vfs;
    if (!db->in_memory_) db->sums_ = std::make_unique<PageSums>(options.vfs, options.make_room);
    const int code = sqlite3_open_v2(db->in_memory_ ? ":memory:" : options.path.c_str(),
                                     &db->handle_,
                                     kOpenFlags | SQLITE_OPEN_CREATE,
                                     db->sums_ ? db->sums_->name().c_str() : nullptr);
    if (code != SQLITE_OK) {
        return Status(errc_of(code),
                      fmt::format("cannot open {}: {}", options.path, sqlite3_errstr(code)));
    }
    Status status = db->configure(options);
    if (!status.is_ok()) return status.with_context(options.path);
    if (!db->sums_) return db;
    const Result<bool> dropped = db->sums_->drop_void_wal(db->handle_, db->is_new_);
    if (!dropped) return dropped.status().with_context(options.path);
    if (!*dropped) return db;
    db.reset();
    return open(options);
}

Status Db::configure(const DbOptions& options) {
    if (sums_) LFS_TRY(check_not_newer(PageSums::revision_in_file(handle_)));
    // Closing must not write the main file: something may be pinned.
    sqlite3_db_config(handle_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    sqlite3_db_config(handle_, SQLITE_DBCONFIG_DEFENSIVE, 1, nullptr);
    int reserved = PageSums::kReservedBytes;
    if (sums_) sqlite3_file_control(handle_, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    exec("PRAGMA page_size=4096");
    exec("PRAGMA trusted_schema=OFF");
    exec("PRAGMA cell_size_check=ON");
    exec("PRAGMA cache_spill=OFF");  // see page_sums.h
    exec("PRAGMA temp_store=MEMORY");
    exec("PRAGMA foreign_keys=OFF");
    // Debian's default, ON, rewrites every freed page as zeros, which a full disk has no space for.
    exec("PRAGMA secure_delete=FAST");
    if (failed()) return error_;
    const int64_t tables = ask(handle_, "SELECT count(*) FROM sqlite_master");
    if (tables < 0) return Status(errc_of(sqlite3_extended_errcode(handle_)), "cannot be read");
    is_new_ = tables == 0;
    const int64_t application = ask(handle_, "PRAGMA application_id");
    const int64_t revision = ask(handle_, "PRAGMA user_version");
    if (is_new_) {
        exec(fmt::format("PRAGMA application_id={}", kApplicationId).c_str());
        exec(fmt::format("PRAGMA user_version={}", kRevision).c_str());
    } else if (application != kApplicationId) {
        return Status(Errc::config, "is no LumeoFS metadata database");
    } else if (revision != kRevision) {
        return other_revision(revision);
    }
    if (!in_memory_) exec("PRAGMA journal_mode=WAL");
    exec("PRAGMA synchronous=NORMAL");
    exec("PRAGMA wal_autocheckpoint=0");
    // SQLite truncates at the first commit into a new WAL, whose synced header voids old frames.
    exec(fmt::format("PRAGMA journal_size_limit={}", options.wal_kept_bytes).c_str());
    sqlite3_busy_timeout(handle_, 10'000);  // copy_wal() takes locks for microseconds
    exec(fmt::format("PRAGMA cache_size=-{}", options.page_cache_bytes >> 10).c_str());
    sqlite3_wal_hook(handle_, on_wal_commit, &wal_pages_);
    return error_;
}

Status Db::check_not_newer(int revision) {
    return revision > kRevision ? other_revision(revision) : ok_status();
}

Db::~Db() {
    savepoint_.reset();
    release_.reset();
    if (reading_ || writing_) sqlite3_exec(handle_, "ROLLBACK", nullptr, nullptr, nullptr);
    sqlite3_close_v2(copier_);
    sqlite3_close_v2(handle_);
}

void Db::fail(Errc code, std::string_view what) {
    if (failed()) return;
    error_ = Status(code, what);
    if (is_void()) return;  // a real error recurs in the next attempt
    if (on_error_ && !planted_bug("ns.unreadable_is_no_row")) on_error_(error_);
}

void Db::exec(const char* sql) {
    if (failed()) return;
    const int code = sqlite3_exec(handle_, sql, nullptr, nullptr, nullptr);
    if (code != SQLITE_OK) {
        fail(errc_of(code), fmt::format("{}: {}", sql, sqlite3_errmsg(handle_)));
    }
}

void Db::ensure_read() {
    if (writing_ || reading_ || failed()) return;
    exec("BEGIN");
    reading_ = true;
}

void Db::begin() {
    LFS_ASSERT(!writing_);
    if (reading_) exec("COMMIT");
    reading_ = false;
    exec("BEGIN IMMEDIATE");
    writing_ = true;
}

void Db::commit() {
    LFS_ASSERT(writing_);
    exec("COMMIT");
    if (failed()) sqlite3_exec(handle_, "ROLLBACK", nullptr, nullptr, nullptr);
    writing_ = false;
    // Frames are not aligned, so the kernel reads the pages of an old WAL before it changes them.
    constexpr uint64_t kFrameBytes = kPageBytes + 24;
    constexpr size_t kWalAheadBytes = size_t{2} << 20;
    if (can_attempt())
        loader_->read_ahead(PageLoader::wal, wal_pages_ * kFrameBytes, kWalAheadBytes);
}

void Db::roll_back() {
    exec("ROLLBACK");
    writing_ = false;
    ++rollbacks_;
}

void Db::attach(PageLoader& loader) {
    loader_ = &loader;
    PageSums::attach(handle_, loader_);
    savepoint_ = std::make_unique<Statement>(*this, "SAVEPOINT attempt");
    release_ = std::make_unique<Statement>(*this, "RELEASE attempt");
}

bool Db::is_void() const { return loader_ != nullptr && loader_->has_missed(); }

void Db::begin_attempt(bool writes) {
    LFS_ASSERT(writing_ || !writes);
    ensure_read();
    loader_->begin_attempt(writes);
}

bool Db::end_attempt() {
    const bool was_void = is_void();
    loader_->end_attempt();
    if (was_void) {
        error_ = Status();
        if (sqlite3_get_autocommit(handle_) != 0) fail(Errc::io, "SQLite ended the transaction");
    }
    return !was_void;
}

void Db::set_savepoint() { savepoint_->run(); }
void Db::release_savepoint() { release_->run(); }

void Db::roll_back_to_savepoint() {
    exec("ROLLBACK TO attempt");
    ++rollbacks_;
}

Result<std::unique_ptr<Db>> Db::open_sibling() const {
    std::unique_ptr<Db> db(new Db());
    const int code =
        sqlite3_open_v2(path_.c_str(), &db->handle_, kOpenFlags, sums_->name().c_str());
    if (code != SQLITE_OK) return Status(errc_of(code), sqlite3_errstr(code));
    LFS_TRY(db->configure({.path = path_, .vfs = vfs_, .page_cache_bytes = uint64_t{2} << 20}));
    return db;
}

uint64_t Db::changes() const {
    return static_cast<uint64_t>(sqlite3_total_changes64(handle_)) + skipped_;
}

bool Db::checkpoint() {
    LFS_ASSERT(!writing_);
    if (reading_) exec("COMMIT");
    reading_ = false;
    if (failed()) return false;
    if (in_memory_) return true;
    // A connection that has read nothing does not know that there is a WAL, and would do nothing.
    if (ask(handle_, "SELECT count(*) FROM sqlite_master") < 0) {
        fail(Errc::io, "cannot read before a checkpoint");
        return false;
    }
    // RESTART, not TRUNCATE: SQLite does not sync the truncation, and a power cut could bring a
    // part of the old WAL back, which would be replayed over newer pages. Left as it is, it is
    // either replayed whole, which changes nothing, or void by the synced header of the next one.
    int frames = -1;
    int copied = -1;
    const int code =
        sqlite3_wal_checkpoint_v2(handle_, nullptr, SQLITE_CHECKPOINT_RESTART, &frames, &copied);
    if (code != SQLITE_OK || frames < 0 || frames != copied) {
        fail(code == SQLITE_OK ? Errc::io : errc_of(code),
             fmt::format("checkpoint: {} ({} of {} frames)", sqlite3_errstr(code), copied, frames));
        return false;
    }
    wal_pages_ = 0;
    return true;
}

// Readers and the writer go on beside a passive checkpoint. They may begin the WAL anew as soon as
// all of it is in the main file, and not before it is synced there.
Result<uint64_t> Db::copy_wal() {
    int frames = -1;
    int copied = -1;
    int code = SQLITE_OK;
    if (copier_ == nullptr) {
        code = sqlite3_open_v2(path_.c_str(), &copier_, kOpenFlags, sums_->name().c_str());
        sqlite3_db_config(copier_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    }
    if (code == SQLITE_OK && ask(copier_, "SELECT count(*) FROM sqlite_master") < 0) {
        code = sqlite3_extended_errcode(copier_);
    }
    if (code == SQLITE_OK) {
        code = sqlite3_wal_checkpoint_v2(
            copier_, nullptr, SQLITE_CHECKPOINT_PASSIVE, &frames, &copied);
    }
    if (code == SQLITE_OK && copied >= 0) return static_cast<uint64_t>(copied) * kPageBytes;
    if (code == SQLITE_BUSY) return uint64_t{0};  // it met a commit half-way
    return Status(errc_of(code), fmt::format("cannot copy the WAL: {}", sqlite3_errstr(code)));
}

uint64_t Db::free_pages() {
    const int64_t count = failed() ? 0 : ask(handle_, "PRAGMA freelist_count");
    return static_cast<uint64_t>(std::max<int64_t>(count, 0));
}

Result<uint64_t> Db::file_bytes() {
    sqlite3_file* file = nullptr;
    if (sqlite3_file_control(handle_, "main", SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK ||
        file == nullptr || file->pMethods == nullptr) {
        return uint64_t{0};  // in memory, or never opened
    }
    sqlite3_int64 size = 0;
    const int code = file->pMethods->xFileSize(file, &size);
    if (code == SQLITE_OK) return static_cast<uint64_t>(size);
    fail(errc_of(code), "cannot read the size of the database file");
    return error_;
}

Result<Bytes> Db::read_file(uint64_t offset, size_t length) {
    LFS_ASSIGN(const uint64_t size, file_bytes());
    if (offset >= size) return Bytes();
    length = static_cast<size_t>(std::min<uint64_t>(length, size - offset));
    sqlite3_file* file = nullptr;
    if (sqlite3_file_control(handle_, "main", SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK) {
        return Status(Errc::io, "no database file");
    }
    Bytes bytes(length);
    const int code = file->pMethods->xRead(
        file, bytes.data(), static_cast<int>(length), static_cast<sqlite3_int64>(offset));
    // Backups and transfers of the state read the file from its start to its end.
    if (can_attempt()) loader_->read_ahead(PageLoader::database, offset + length, 4 * length);
    if (code == SQLITE_OK) return bytes;
    fail(errc_of(code), "cannot read the database file");
    return error_;
}

Status Db::check_pages() {
    constexpr size_t kPiece = size_t{1} << 20;
    // Pages that a power cut tore in the middle of a checkpoint are whole in the WAL.
    if (!checkpoint()) return error_;
    LFS_ASSIGN(const uint64_t size, file_bytes());
    for (uint64_t at = 0; at < size; at += kPiece) LFS_TRY(read_file(at, kPiece));
    // Good pages may not fit together. Else the same damage would end the next start too.
    if (ask(handle_, "SELECT integrity_check='ok' FROM pragma_integrity_check") != 1) {
        const int code = sqlite3_extended_errcode(handle_);
        fail(code == SQLITE_OK ? Errc::corrupt : errc_of(code), "its pages do not fit together");
    }
    return error_;
}

Result<Bytes> Db::serialize() {
    sqlite3_int64 size = 0;
    unsigned char* image = sqlite3_serialize(handle_, "main", &size, 0);
    if (image == nullptr) return Status(Errc::nomem, "cannot serialize the database");
    Bytes bytes(image, image + size);
    sqlite3_free(image);
    return bytes;
}

Status Db::load_from(const std::string& path) {
    sqlite3* source = nullptr;
    int code = sqlite3_open_v2(path.c_str(),
                               &source,
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
                               vfs_.empty() ? nullptr : vfs_.c_str());
    if (code == SQLITE_OK) {
        if (sqlite3_backup* backup = sqlite3_backup_init(handle_, "main", source, "main")) {
            sqlite3_backup_step(backup, -1);
            code = sqlite3_backup_finish(backup);
        } else {
            code = sqlite3_errcode(handle_);
        }
    }
    sqlite3_close_v2(source);
    if (code != SQLITE_OK) {
        return Status(errc_of(code), fmt::format("cannot load {}: {}", path, sqlite3_errstr(code)));
    }
    return ok_status();
}

Statement::Statement(Db& db, const char* sql) : db_(db), sql_(sql) { prepare(); }

void Statement::prepare() {
    if (db_.failed()) return;
    const int code = sqlite3_prepare_v3(
        db_.handle_, sql_.c_str(), -1, SQLITE_PREPARE_PERSISTENT, &stmt_, nullptr);
    if (code != SQLITE_OK) {
        db_.fail(errc_of(code), fmt::format("{}: {}", sql_, sqlite3_errmsg(db_.handle_)));
    }
}

Statement::~Statement() { sqlite3_finalize(stmt_); }

void Statement::begin_use(size_t values) {
    LFS_ASSERT(!in_use_);
    if (stmt_ == nullptr) prepare();  // it was constructed in a void attempt
    // SQLite ignores a value that the text does not name, and takes NULL for one that is not given.
    LFS_ASSERT(stmt_ == nullptr ||
               static_cast<size_t>(sqlite3_bind_parameter_count(stmt_)) == values);
    in_use_ = true;
    db_.ensure_read();
}

void Statement::bind(int position, uint64_t value) {
    if (stmt_ != nullptr) sqlite3_bind_int64(stmt_, position, static_cast<sqlite3_int64>(value));
}

void Statement::bind(int position, View value) {
    if (stmt_ == nullptr) return;
    // A null pointer would bind NULL.
    const void* data = value.empty() ? static_cast<const void*>("") : value.data();
    sqlite3_bind_blob64(stmt_, position, data, value.size(), SQLITE_STATIC);
}

Statement::Cursor::~Cursor() {
    if (statement_ == nullptr) return;
    if (statement_->stmt_ != nullptr) sqlite3_reset(statement_->stmt_);
    statement_->in_use_ = false;
}

bool Statement::Cursor::next() {
    Db& db = statement_->db_;
    if (db.failed() || statement_->stmt_ == nullptr) {
        ++db.skipped_;
        return false;
    }
    const int code = sqlite3_step(statement_->stmt_);
    db.rows_read_ += code == SQLITE_ROW ? 1 : 0;
    if (code == SQLITE_ROW) return true;
    if (code != SQLITE_DONE && (!db.is_void() || db.loader_->must_stop())) {
        db.fail(errc_of(code),
                fmt::format("{}: {}", sqlite3_sql(statement_->stmt_), sqlite3_errmsg(db.handle())));
    }
    return false;
}

uint64_t Statement::Cursor::u64(int column) const {
    return static_cast<uint64_t>(sqlite3_column_int64(statement_->stmt_, column));
}
int64_t Statement::Cursor::i64(int column) const {
    return sqlite3_column_int64(statement_->stmt_, column);
}
View Statement::Cursor::blob(int column) const {
    const void* data = sqlite3_column_blob(statement_->stmt_, column);
    const int size = sqlite3_column_bytes(statement_->stmt_, column);
    return {static_cast<const uint8_t*>(data), static_cast<size_t>(size)};
}

}  // namespace lumeofs::metad
