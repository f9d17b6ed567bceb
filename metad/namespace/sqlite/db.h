// SPDX-License-Identifier: Apache-2.0
// The SQLite connection that reads and writes, its prepared statements and its transactions. A
// second one only copies the WAL into the main file (copy_wal()).
//
// Errors are sticky: the first failing call is remembered, and from then on every statement gives
// no rows and does nothing. So the code above reads rows as plain values, without a Status each. No
// answer may rest on them: a server sets on_error(), which is called before the failing call
// returns, and ends the process there. A command is never skipped on one node either way. A loop
// that ends at a certain row must treat "no row" as an end. Each page has a checksum that every
// read looks at (page_sums.h): damage is an error like others. WAL journal, synchronous=NORMAL, no
// automatic checkpoints: after a power cut the database is old, never corrupt, and the Raft log
// replays [12 torn database]. Since only checkpoint() and copy_wal() write the main file, a
// snapshot is pinned by not calling them. single-thread: the metad loop; copy_wal() on another
// thread, one at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "metad/namespace/sqlite/page_sums.h"

struct sqlite3;
struct sqlite3_stmt;

namespace lumeofs::metad {

class Statement;

struct DbOptions {
    std::string path;  // "" = in memory, without checksums
    std::string vfs;   // "" = default
    uint64_t page_cache_bytes = uint64_t{256} << 20;
    std::function<bool(uint64_t)> make_room = {};   // see page_sums.h
    uint64_t wal_kept_bytes = uint64_t{128} << 20;  // a longer WAL shrinks after a checkpoint
};

class Db {
public:
    static constexpr int kRevision = 12;  // of tables, columns and their contents: user_version

    // Before any other use of SQLite: it counts no memory, which takes a mutex for each allocation.
    static void tune_library();
    // Errors: config (another application's file, another format), corrupt (damaged), io.
    static Result<std::unique_ptr<Db>> open(const DbOptions& options);
    ~Db();
    Db(const Db&) = delete;
    Db& operator=(const Db&) = delete;

    bool failed() const { return !error_.is_ok(); }
    const Status& error() const { return error_; }
    // Records `code` as the error unless there is one already.
    void fail(Errc code, std::string_view what);
    void on_error(std::function<void(const Status&)> hook) { on_error_ = std::move(hook); }

    void exec(const char* sql);
    bool is_new() const { return is_new_; }       // had no tables when it was opened
    static Status check_not_newer(int revision);  // Errc::config

    // Writes happen inside begin()..commit(); reads anywhere. Outside, reads share a read
    // transaction that is opened on the first one and closed by the next begin() or checkpoint
    // (that doubles the speed of look-ups).
    void begin();
    void commit();
    bool writing() const { return writing_; }
    void ensure_read();

    // An attempt does not wait for the disk. A statement that misses a page gives no further rows,
    // and later ones may do nothing at all; the attempt is void then. An attempt that `writes`
    // requires a savepoint. end_attempt() returns false for a void one, whose changes the caller
    // must roll back.
    void attach(PageLoader& loader);
    bool can_attempt() const { return loader_ != nullptr && !failed(); }
    void begin_attempt(bool writes);
    bool end_attempt();
    bool is_void() const;  // no row that is read now may be remembered
    // One at a time. They require attach() and begin().
    void set_savepoint();
    void release_savepoint();
    void roll_back_to_savepoint();  // which stays
    uint64_t rollbacks() const { return rollbacks_; }

    // Another connection to the same files, for another thread. It must end before this one.
    Result<std::unique_ptr<Db>> open_sibling() const;
    void roll_back();  // instead of commit()

    // Rows inserted, updated or deleted on this connection so far.
    // Each statement that is skipped after an error counts as one, so a budget of rows runs out.
    uint64_t changes() const;
    uint64_t rows_read() const { return rows_read_; }  // that statements have given

    // Moves the whole WAL into the main file, durably, and empties it. false: failed.
    bool checkpoint();
    // The long part of it, while this connection goes on: moves all that is committed now, by a
    // second connection. Returns how much of the WAL is in the main file then.
    Result<uint64_t> copy_wal();
    uint64_t wal_bytes() const { return wal_pages_ * kPageBytes; }

    uint64_t free_pages();  // that the file has and nothing uses

    // Raw bytes of the main file (as of the last checkpoint).
    Result<uint64_t> file_bytes();
    Result<Bytes> read_file(uint64_t offset, size_t length);
    Status check_pages();  // reads all of them
    // In-memory databases: the image that the file would have, and the way back.
    Result<Bytes> serialize();
    Status load_from(const std::string& path);

    sqlite3* handle() { return handle_; }
    static constexpr uint64_t kPageBytes = PageSums::kPageBytes;

private:
    Db() = default;
    Status configure(const DbOptions& options);
    friend class Statement;

    sqlite3* handle_ = nullptr;
    sqlite3* copier_ = nullptr;  // copy_wal()'s
    Status error_;
    bool is_new_ = false;
    bool in_memory_ = false;
    bool writing_ = false;
    bool reading_ = false;
    uint64_t wal_pages_ = 0;
    uint64_t rows_read_ = 0;
    uint64_t skipped_ = 0;
    uint64_t rollbacks_ = 0;
    PageLoader* loader_ = nullptr;
    std::unique_ptr<Statement> savepoint_, release_;
    std::string path_;
    std::string vfs_;
    std::unique_ptr<PageSums> sums_;  // under the files of this connection
    std::function<void(const Status&)> on_error_;
};

// A prepared statement that lives as long as its table. One use at a time (asserted): a cursor that
// is still open when the statement is started again is a bug.
class Statement {
public:
    Statement(Db& db, const char* sql);
    ~Statement();
    Statement(const Statement&) = delete;
    Statement& operator=(const Statement&) = delete;

    // The rows of one execution; resets the statement when it goes.
    class Cursor {
    public:
        explicit Cursor(Statement& statement) : statement_(&statement) {}
        ~Cursor();
        Cursor(Cursor&& other) noexcept : statement_(other.statement_) {
            other.statement_ = nullptr;
        }
        Cursor(const Cursor&) = delete;
        Cursor& operator=(const Cursor&) = delete;
        bool next();  // false: no more rows, or the database has failed
        uint64_t u64(int column) const;
        int64_t i64(int column) const;
        uint32_t u32(int column) const { return static_cast<uint32_t>(u64(column)); }
        bool flag(int column) const { return u64(column) != 0; }
        View blob(int column) const;  // valid until next()
        std::string text(int column) const { return std::string(as_text(blob(column))); }
        template <typename T>
        T id(int column) const {
            return T{u64(column)};
        }

    private:
        Statement* statement_;
    };

    template <typename... Args>
    Cursor start(const Args&... args) {
        begin_use(sizeof...(args));
        [[maybe_unused]] int position = 0;
        (bind(++position, args), ...);
        return Cursor(*this);
    }
    // For statements without rows.
    template <typename... Args>
    void run(const Args&... args) {
        Cursor cursor = start(args...);
        cursor.next();
    }

private:
    void prepare();
    void begin_use(size_t values);
    void bind(int position, uint64_t value);
    void bind(int position, uint32_t value) { bind(position, uint64_t{value}); }
    void bind(int position, int64_t value) { bind(position, static_cast<uint64_t>(value)); }
    void bind(int position, bool value) { bind(position, uint64_t{value ? 1u : 0u}); }
    void bind(int position, View value);
    void bind(int position, std::string_view value) { bind(position, as_view(value)); }
    void bind(int position, const std::string& value) { bind(position, as_view(value)); }
    void bind(int position, const Bytes& value) { bind(position, View(value)); }
    template <typename Tag>
    void bind(int position, const Id<Tag>& value) {
        bind(position, value.value);
    }

    Db& db_;
    const std::string sql_;
    sqlite3_stmt* stmt_ = nullptr;
    bool in_use_ = false;
};

}  // namespace lumeofs::metad
