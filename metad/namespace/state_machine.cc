// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/state_machine.h"

#include <algorithm>
#include <utility>

#include "common/base/release.h"
#include "common/env/file_system.h"
#include "common/env/side_work.h"
#include "metad/namespace/apply/apply.h"
#include "metad/namespace/apply/rehearsal.h"
#include "metad/namespace/apply/savepoint.h"
#include "metad/namespace/checks/digest.h"
#include "metad/namespace/checks/invariants.h"
#include "metad/namespace/sqlite/copy_witness.h"
#include "metad/namespace/sqlite/page_loader.h"

namespace lumeofs::metad {

namespace {

// The loop copies so much by itself, in some 10 ms, and all that is left after so many turns.
// This bound also avoids the WAL-reset race of SQLite before 3.51.3 (sqlite.org/wal.html), which
// loses commits. The race needs a checkpoint that starts on a fully copied WAL while another
// connection resets it. copy_more() starts a concurrent checkpoint only if more than this many
// bytes are uncopied, so no reset is possible then; all other checkpoints run on the writer.
constexpr uint64_t kShortCopyBytes = uint64_t{2} << 20;
constexpr int kMaxCopies = 10;
// A commit writes all changed pages in one task. So many changed rows count as one more command,
// which bounds a transaction of large commands to about 4,000 rows.
constexpr uint64_t kRowsLikeCommand = 16;
static_assert(Db::kRevision == kDatabaseRevisionAtStart,
              "open_database() would end the way back: see docs/UPGRADE.md");

// Their statements are prepared on first use, which would stop a metad that is already serving.
Status check_late_tables(Db& db) {
    if (!LateTables(db).exist()) return {};
    Statement stored(db, "SELECT 1 FROM sqlite_master WHERE sql=CAST(? AS TEXT)");
    const std::string_view all = LateTables::kCreate;
    for (size_t at = 0; at < all.size();) {
        const std::string_view definition = all.substr(at, all.find(';', at) - at);
        at += definition.size() + 1;
        if (stored.start(definition).next() || db.failed()) continue;
        const std::string_view head = definition.substr(0, definition.find('('));
        return Status(Errc::config,
                      fmt::format("{} is missing or different: a development build of cluster "
                                  "format 3 has written this database. Start that build, and copy "
                                  "the files to a new cluster",
                                  head.substr(head.find(' ') + 1)));
    }
    return {};
}

}  // namespace

StateMachine::StateMachine(const StateMachineOptions& options) : options_(options) {
    if (options.loop == nullptr) return;
    loader_ = std::make_unique<PageLoader>(*options.loop, *options.files, options.path);
    rehearsal_ = std::make_unique<Rehearsal>(
        options.files->make_workers(*options.loop, parent_dir(options.path)));
}

StateMachine::~StateMachine() {
    if (!db_) return;
    copying_.reset();
    db_->on_error({});
    rehearsal_.reset();
    commit();  // an orderly end: nothing is left to be replayed
    tables_.reset();
    db_.reset();  // it reads through the loader
}

Result<std::unique_ptr<StateMachine>> StateMachine::open(const StateMachineOptions& options) {
    std::unique_ptr<StateMachine> machine(new StateMachine(options));
    LFS_TRY(machine->open_database());
    return machine;
}

Status StateMachine::open_database() {
    const DbOptions options{
        options_.path, options_.vfs, options_.page_cache_bytes, options_.make_room};
    LFS_ASSIGN(db_, Db::open(options));
    if (options_.check_pages) LFS_TRY(db_->check_pages());
    if (db_->is_new()) {
        db_->begin();
        for (const char* statement : kCreateStatements) db_->exec(statement);
    }
    const Status late_tables = check_late_tables(*db_);  // a newer format is reported first
    tables_ = std::make_unique<Tables>(*db_);
    if (db_->is_new()) {
        // With the tables: after a power cut here there are both or neither.
        tables_->state_row.save(tables_->state);
        db_->commit();
    }
    if (!tables_->state_row.load(&tables_->state) && !db_->is_new()) {
        db_->fail(Errc::corrupt, "the database has no state row");
    }
    if (tables_->state.bootstrapped) {
        tables_->state.group =
            static_cast<uint32_t>(tables_->directives.amount(wire::DirectiveKind::group));
        const uint64_t format = tables_->format().number;
        if (!db_->failed()) LFS_TRY(own_release().check_opens(format));
    }
    if (!late_tables.is_ok()) return late_tables.with_context(options_.path);
    pins_ = nullptr;
    if (loader_ && !db_->failed()) {
        LFS_TRY(loader_->open());
        db_->attach(*loader_);
    }
    if (!db_->failed()) db_->on_error(options_.on_failure);
    return db_->error();
}

LogIndex StateMachine::applied() const { return LogIndex{tables_->state.applied}; }

uint64_t StateMachine::rows_read() const { return db_->rows_read(); }

uint64_t StateMachine::reusable_bytes() { return db_->free_pages() * Db::kPageBytes; }

uint64_t StateMachine::bytes_since_checkpoint() const { return db_->wal_bytes(); }

bool StateMachine::begin_read() {
    if (!db_->can_attempt()) return false;
    db_->begin_attempt(false);
    return true;
}

bool StateMachine::end_read(const Task& retry) {
    if (db_->end_attempt()) return true;
    tables_->forget_derived();
    loader_->load_missed(retry);
    return false;
}

bool StateMachine::preload(const Task& read, const Task& done) {
    if (!db_->can_attempt()) return true;
    return try_read(read, [this, read, done] {
        if (preload(read, done) && done) done();
    });
}

Result<std::vector<Bytes>> StateMachine::apply(LogIndex first, const std::vector<View>& commands) {
    if (db_->failed()) return db_->error();
    begin_write();
    release_savepoint(*tables_);
    return finish_batch(run_commands(first, commands));
}

Result<std::vector<Bytes>> StateMachine::try_apply(LogIndex first,
                                                   const std::vector<View>& commands,
                                                   const Task& resume) {
    if (!db_->can_attempt()) return apply(first, commands);
    if (rehearsal_->is_running()) {
        resume_apply_ = resume;
        return std::vector<Bytes>();
    }
    if (first.value <= rehearsed_) {
        std::vector<View> rehearsed = commands;
        rehearsed.resize(std::min<size_t>(commands.size(), rehearsed_ - first.value + 1));
        return apply(first, rehearsed);
    }
    begin_write();
    ensure_savepoint(*tables_, options_.loop->now());
    db_->begin_attempt(true);
    std::vector<Bytes> replies = run_commands(first, commands);
    if (db_->end_attempt()) {
        keep_for_replay(*tables_, commands);
        return finish_batch(std::move(replies));
    }

    undo_attempt(*tables_);
    commit();
    if (db_->failed()) return db_->error();
    rehearsed_ = first.value + commands.size() - 1;
    resume_apply_ = resume;
    rehearsal_->start(*tables_, commands, [this] {
        const Task go_on = std::exchange(resume_apply_, nullptr);
        if (!copying_ && !checkpoint_waiters_.empty()) end_copy();
        go_on();
    });
    return std::vector<Bytes>();
}

void StateMachine::begin_write() {
    if (rehearsal_) rehearsal_->wait();
    if (!db_->writing()) db_->begin();
}

std::vector<Bytes> StateMachine::run_commands(LogIndex first, const std::vector<View>& commands) {
    LFS_ASSERT(first.value == tables_->state.applied + 1);
    std::vector<Bytes> replies;
    replies.reserve(commands.size());
    for (size_t i = 0; i < commands.size() && !db_->failed(); ++i) {
        const uint64_t before = db_->changes();
        replies.push_back(metad::apply(*tables_, LogIndex{first.value + i}, commands[i]));
        uncommitted_ += (db_->changes() - before) / kRowsLikeCommand;
    }
    tables_->tree.carry_up();  // neither a commit nor a void read could undo it
    return replies;
}

Result<std::vector<Bytes>> StateMachine::finish_batch(std::vector<Bytes> replies) {
    uncommitted_ += replies.size();
    // A start reads the settings before it replays the log, so a crash must not take them back.
    const bool settings_changed = tables_->directives.take_settings_changed();
    if (uncommitted_ >= options_.commands_per_commit || settings_changed) commit();
    if (db_->failed()) return db_->error();
    return replies;
}

void StateMachine::commit() {
    if (!db_->writing()) return;
    release_savepoint(*tables_);
    tables_->write_memory();
    db_->commit();
    uncommitted_ = 0;
}

// ------------------------------------------------------------------- checkpoints and snapshots

// Only checkpoints write the main file, and none is made while somebody reads it: a pin is no more
// than this count, and the file is exactly the state at the checkpoint that the pin began with.
struct StateMachine::Pins {
    Db* db = nullptr;  // null: the pins are void
    int count = 0;
};

class StateMachine::FilePin final : public PinnedSnapshot {
public:
    FilePin(std::shared_ptr<Pins> pins, uint64_t applied, uint64_t size)
        : pins_(std::move(pins)), applied_(applied), size_(size) {
        ++pins_->count;
    }
    ~FilePin() override { --pins_->count; }
    LogIndex applied() const override { return LogIndex{applied_}; }
    uint64_t size_bytes() const override { return size_; }
    Result<Bytes> read(uint64_t offset, size_t length) override {
        if (pins_->db == nullptr) return Status(Errc::stale, "the pinned snapshot is gone");
        return pins_->db->read_file(offset, length);
    }

private:
    std::shared_ptr<Pins> pins_;
    uint64_t applied_;
    uint64_t size_;
};

class StateMachine::MemoryPin final : public PinnedSnapshot {
public:
    MemoryPin(Bytes image, uint64_t applied) : image_(std::move(image)), applied_(applied) {}
    LogIndex applied() const override { return LogIndex{applied_}; }
    uint64_t size_bytes() const override { return image_.size(); }
    Result<Bytes> read(uint64_t offset, size_t length) override {
        const size_t from = std::min<size_t>(offset, image_.size());
        const size_t to = from + std::min(length, image_.size() - from);
        return Bytes(image_.begin() + static_cast<std::ptrdiff_t>(from),
                     image_.begin() + static_cast<std::ptrdiff_t>(to));
    }

private:
    Bytes image_;
    uint64_t applied_;
};

// Whether somebody reads the main file. Not at any price: if the WAL gets too long he begins anew.
bool StateMachine::pinned() {
    if (!pins_ || pins_->count == 0) return false;
    if (db_->wal_bytes() <= pinned_wal_bytes_max_) return true;
    pins_->db = nullptr;
    pins_ = nullptr;
    return false;
}

// A checkpoint copies the WAL beside the loop, again and again until little is left, since commands
// go on. The loop copies the rest: only then is there a moment when all is in the main file, the
// index of that moment is known, and the WAL begins anew.
void StateMachine::checkpoint(CheckpointDone done) {
    checkpoint_waiters_.push_back(std::move(done));
    if (copying_) return;
    copied_bytes_ = 0;
    copies_ = 0;
    copy_more();
}

void StateMachine::copy_more() {
    const uint64_t wal = db_->wal_bytes();
    const uint64_t left = wal >= copied_bytes_ ? wal - copied_bytes_ : wal;  // else it began anew
    if (options_.side == nullptr || options_.path.empty() || db_->failed() || pinned() ||
        left <= kShortCopyBytes || copies_ == kMaxCopies) {
        return end_copy();
    }
    ++copies_;
    auto copied = std::make_shared<Result<uint64_t>>(Errc::io);
    copying_ = options_.side->start([db = db_.get(), copied] { *copied = db->copy_wal(); },
                                    [this, copied] {
                                        copying_.reset();
                                        if (!*copied) {
                                            db_->fail(copied->code(), copied->status().text());
                                        }
                                        copied_bytes_ = *copied ? **copied : 0;
                                        copy_more();
                                    });
}

void StateMachine::end_copy() {
    if (rehearsal_ && rehearsal_->is_running()) return;  // its end comes back here
    const Result<LogIndex> index = checkpoint_now();
    for (const CheckpointDone& done : std::exchange(checkpoint_waiters_, {})) done(index);
}

// Waits for the copy that runs, and touches the files alone from then on. The waiters for the
// checkpoint hear of it in a turn that copies nothing.
void StateMachine::interrupt_copy() {
    if (!copying_) return;
    copied_bytes_ = 0;
    copying_ = options_.side->start([] {},
                                    [this] {
                                        copying_.reset();
                                        copy_more();
                                    });
}

Result<LogIndex> StateMachine::checkpoint_now() {
    interrupt_copy();
    if (pinned()) return LogIndex{checkpointed_};
    if (rehearsal_) rehearsal_->wait();
    commit();
    if (!db_->checkpoint()) return db_->error();
    checkpointed_ = tables_->state.applied;
    return LogIndex{checkpointed_};
}

Result<std::unique_ptr<PinnedSnapshot>> StateMachine::pin_snapshot() {
    LFS_TRY(checkpoint_now());
    if (options_.path.empty()) {
        LFS_ASSIGN(Bytes image, db_->serialize());
        return std::unique_ptr<PinnedSnapshot>(
            std::make_unique<MemoryPin>(std::move(image), tables_->state.applied));
    }
    LFS_ASSIGN(const uint64_t bytes, db_->file_bytes());
    if (!pins_) pins_ = std::make_shared<Pins>(Pins{db_.get(), 0});
    return std::unique_ptr<PinnedSnapshot>(std::make_unique<FilePin>(pins_, checkpointed_, bytes));
}

Status StateMachine::check_snapshot(View start) const {
    return Db::check_not_newer(PageSums::revision_named(start));
}

Status StateMachine::install_snapshot(const std::string& path) {
    if (rehearsal_) rehearsal_->close();
    interrupt_copy();
    if (pins_) pins_->db = nullptr;
    pins_ = nullptr;
    commit();
    Status status;
    if (options_.path.empty()) {
        tables_.reset();
        db_->ensure_read();
        db_->checkpoint();  // ends the read transaction
        status = db_->load_from(path);
        if (status.is_ok() && options_.files != nullptr) status = options_.files->remove(path);
        tables_ = std::make_unique<Tables>(*db_);
        if (status.is_ok() && !tables_->state_row.load(&tables_->state)) {
            status = Status(Errc::corrupt, "the snapshot has no state row");
        }
    } else {
        status = swap_file(path);
    }
    if (status.is_ok()) {
        checkpointed_ = tables_->state.applied;
        return status;
    }
    // From here on there is no state; whoever asks gets nothing, and apply() this error.
    Result<std::unique_ptr<Db>> dead = Db::open(DbOptions());
    LFS_ASSERT(dead.is_ok());
    tables_.reset();
    db_ = std::move(*dead);
    db_->on_error(options_.on_failure);
    db_->fail(status.code(), status.text());
    tables_ = std::make_unique<Tables>(*db_);
    return status;
}

// A WAL of the old database beside the new file would be replayed into it. So the old database is
// made whole first, its WAL removed durably, and only then the name changes hands: a crash at any
// point leaves the old state or the new one.
Status StateMachine::swap_file(const std::string& path) {
    LFS_ASSERT(options_.files != nullptr);
    FileSystem& files = *options_.files;
    if (!db_->checkpoint()) return db_->error();
    tables_.reset();
    db_.reset();
    if (loader_) loader_->close();
    for (const char* suffix : {CopyWitness::kSuffix, "-wal", "-shm"}) {
        LFS_ASSIGN(const bool there, files.exists(options_.path + suffix));
        if (there) LFS_TRY(files.remove(options_.path + suffix));
    }
    LFS_TRY(files.sync_dir(parent_dir(options_.path)));
    LFS_TRY(files.rename(path, options_.path));
    LFS_TRY(files.sync_dir(parent_dir(options_.path)));
    return open_database();
}

// ------------------------------------------------------------------------------------- checks

uint64_t StateMachine::history() const { return tables_->state.history; }

Result<uint64_t> StateMachine::digest() {
    commit();
    return digest_of(*db_);
}
// The answers to all commands so far go in, too.
Result<Compared> StateMachine::compare(View place) {
    if (db_->failed()) return db_->error();
    begin_write();
    tables_->write_memory();
    return compare_rows(*db_, place, tables_->state.history);
}
bool StateMachine::preload_comparison(View place, const Task& done) {
    const auto read = [this, from = Bytes(place.begin(), place.end())] {
        ignore(compare_rows(*db_, from, 0).status(), "the database remembers its errors");
    };
    return preload(read, done);
}
uint64_t StateMachine::comparison_revision() const { return digest_revision(); }
void StateMachine::condemn(const Status& why) { db_->fail(why.code(), why.text()); }

std::vector<std::string> StateMachine::check_invariants() {
    commit();
    std::vector<std::string> broken = broken_invariants(*tables_);
    for (std::string& sentence : tables_->history.check()) broken.push_back(std::move(sentence));
    broken.insert(broken.end(), tables_->complaints.begin(), tables_->complaints.end());
    return broken;
}

}  // namespace lumeofs::metad
