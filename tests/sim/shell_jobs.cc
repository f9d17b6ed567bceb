// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/shell_jobs.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/wire/footprint.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kThought = 150 * kMillisecond;  // between two commands of a job, at most
constexpr client::Author kDeployer{5, 1'003};   // renames the files of others

// Common steps.
class FileJob : public ShellJob {
public:
    using ShellJob::ShellJob;

protected:
    static constexpr uint8_t kOld = 1, kNew = 2;

    // In the shared directory, or in a new one.
    Path& entry(const std::string& name) {
        return dir_ ? path(*dir_, name) : path(top_, name_ + "-" + name);
    }
    Command enter() { return dir_ ? mkdir(*dir_) : in_sequence({}); }
    Command think() { return sleep(random_.chance(1, 3) ? kMillisecond : kThought); }

    // The job goes on only if the file is certainly durable.
    Command prepare(Path& file) {
        const bool by_fsync = random_.chance(3, 4);
        const auto confirm = [this, &file](const client::StatusDone& done) {
            is_prepared_ = is_undisturbed();
            if (is_prepared_) file.data->size = 0;  // the job may destroy it
            done(is_prepared_ ? Status() : Status(Errc::canceled));
        };
        return in_sequence({enter(),
                            create(file, kWriteOnly),
                            write(file, kOld, size_),
                            by_fsync ? fsync(file) : in_sequence({}),
                            close(file),
                            by_fsync ? in_sequence({}) : sync(),
                            confirm});
    }

    // By a program that checks its writes. One that only writes may ignore its close.
    Command produce(Path& file, bool may_ignore_close) {
        const bool is_write_only = random_.chance(3, 4);
        const uint32_t how =
            random_.chance(1, 3) ? client::OpenMode::kExclusive : client::OpenMode::kTruncate;
        const bool ignores_close = may_ignore_close && is_write_only;
        const bool is_slow = random_.chance(1, host_.was_full() ? 2 : 12);
        const uint32_t access = is_write_only ? kWriteOnly : kReadAndWrite;
        const Command reopen =
            in_sequence({close(file), open(file, access | client::OpenMode::kTruncate)});
        const Command reserve = random_.chance(1, 2)
                                    ? fallocate(file, 0, size_)
                                    : fallocate(file, client::kFallocateKeepSize, 2 * size_);
        return in_sequence({spawn(author_),
                            create(file, how | access),
                            random_.chance(1, 4) ? reopen : in_sequence({}),
                            random_.chance(1, 4) ? reserve : in_sequence({}),
                            write(file, kNew, size_ / 2),
                            random_.chance(1, 6) ? fsync(file) : think(),
                            write(file, kNew, size_ - size_ / 2),
                            is_slow ? sleep(2 * kSecond) : think(),
                            ignores_close ? ignoring_failure(close(file)) : close(file),
                            think()});
    }

    static const StoredFile* find(const StoredFiles& stored, std::optional<InodeId> ino) {
        const auto found = stored.find(ino.value_or(InodeId{}));
        return found == stored.end() ? nullptr : &found->second;
    }
    std::optional<InodeId> resolve(const Path& file) const {
        return host_.cluster.leader()->state().resolve(file.parent->ino, file.name);
    }
    bool holds(const StoredFile* file, uint8_t byte) const {
        return file != nullptr && !file->is_pending && file->bytes == Bytes(size_, byte);
    }
    bool was_unfenced() const { return host_.book.may_have_lapsed(author_, began_, ended_); }

    Path* const dir_ = random_.chance(2, 3) ? &path(top_, name_) : nullptr;
    const uint64_t size_ = random_.chance(1, 2) ? random_.between(2, kInlineMax)
                                                : random_.between(kInlineMax + 1, 20'000);
    bool is_prepared_ = false;
};

// Marks alone must keep this safe, so neither another author nor the end of a fence excuses it.
class Replacement : public FileJob {
public:
    using FileJob::FileJob;

    void check(const StoredFiles& stored) const override {
        const StoredFile* file = find(stored, resolve(data_));
        if (!is_prepared_ || holds(file, kOld) || holds(file, kNew)) return;
        fail(fmt::format("L2: {} was replaced by {} of {} bytes",
                         data_.name,
                         file ? std::ranges::count(file->bytes, kNew) : 0,
                         size_));
    }

private:
    Command script() override {
        return in_sequence({prepare(data_),
                            produce(new_, true),
                            spawn(random_.chance(1, 4) ? kDeployer : author_),
                            rename(new_, data_)});
    }

    Path& data_ = entry("data");
    Path& new_ = entry("new");
};

class Move : public FileJob {
public:
    using FileJob::FileJob;

    void check(const StoredFiles& stored) const override {
        if (!is_prepared_ || was_unfenced() || had_no_room_) return;
        if (holds(find(stored, resolve(source_)), kOld) ||
            holds(find(stored, resolve(copy_)), kNew))
            return;
        fail(fmt::format("L3: {} is gone, but its copy is not whole", source_.name));
    }

private:
    Command script() override {
        const Command destroy = random_.chance(3, 4) ? unlink(source_) : truncate(source_, 0);
        return in_sequence({prepare(source_),
                            produce(copy_, random_.chance(1, 2)),
                            spawn(author_),
                            ignoring_failure(destroy),
                            just([this] { had_no_room_ = host_.was_full(); })});
    }

    Path& source_ = entry("source");
    Path& copy_ = entry("copy");
    bool had_no_room_ = false;  // which never stops a removal
};

class Tree : public FileJob {
public:
    using FileJob::FileJob;

    void check(const StoredFiles& stored) const override {
        if (was_unfenced() || !draft_.ino || resolve(release_) != tree_) return;
        // A rename that returns from memory does not wait for the data of closed files.
        const bool may_be_pending = dir_ != nullptr || host_.is_sole_writer;
        for (const Path* member : files_) {
            const StoredFile* file = find(stored, resolve(*member));
            const bool is_pending = file && file->is_pending;
            if (!holds(file, kNew) && !(is_pending && may_be_pending))
                fail(fmt::format("L3: {} was published without {}", release_.name, member->name));
        }
    }

private:
    Command script() override {
        Path& inner = path(draft_, "inner");
        std::vector<Command> commands{enter(), mkdir(draft_), mkdir(inner)};
        for (uint64_t i = random_.between(2, 3); i > 0; --i) {
            Path& file = path(i % 2 == 0 ? inner : draft_, std::to_string(i));
            files_.push_back(&file);
            commands.push_back(produce(file, false));
        }
        // The rename's lookup must not change the directory that the files are looked for in.
        Path& source = path(*draft_.parent, draft_.name);
        commands.insert(
            commands.end(),
            {just([this] { tree_ = draft_.ino; }), spawn(author_), rename(source, release_)});
        return in_sequence(std::move(commands));
    }

    Path& draft_ = entry("draft");
    Path& release_ = entry("release");
    std::vector<const Path*> files_;
    InodeId tree_;
};

class Claim : public FileJob {
public:
    using FileJob::FileJob;

private:
    Command script() override {
        constexpr uint32_t kFlags = kWriteOnly | client::OpenMode::kExclusive;
        Path &first = entry("claim"), &second = entry("claim");
        const Command doubled = just([this] {
            if (!was_unfenced()) fail("L3: two processes have created one name with O_EXCL");
        });
        return in_sequence(
            {enter(),
             create(first, kFlags),
             random_.chance(1, 2) ? ignoring_failure(close(first)) : think(),
             think(),
             spawn(author_),
             ignoring_failure(in_sequence({create(second, kFlags, Errc::exist), doubled}))});
    }
};

// The book checks its appends.
class Rotation : public FileJob {
public:
    using FileJob::FileJob;

private:
    Command script() override {
        Path& log = entry("log");
        std::vector<Command> commands{prepare(log)};
        for (uint8_t line = kNew; line < kNew + 3; ++line) {
            commands.insert(commands.end(),
                            {spawn(author_),
                             open(log, kWriteOnly | client::OpenMode::kAppend),
                             write(log, line, random_.between(1, 200)),
                             ignoring_failure(close(log)),
                             think()});
        }
        commands.insert(commands.end(), {spawn(author_), rename(log, entry("log.1"))});
        return in_sequence(std::move(commands));
    }
};

// As SQLite does it. All bytes of the database are the number of its last transaction, and a whole
// journal is hot. After a failure it starts again, and nobody accepts a loss for it.
class Database : public FileJob {
public:
    using FileJob::FileJob;

    void start(const client::StatusDone& done) override {
        run(prepare(file_), [this, done](const Status& status) {
            is_tracked_ = false;
            status.is_ok() ? attempt(kAttempts, done) : done(status);
        });
    }

    void check(const StoredFiles& stored) const override {
        if (!is_prepared_) return;
        const StoredFile* journal = find(stored, resolve(journal_));
        const StoredFile* file = find(stored, resolve(file_));
        verify(journal && value_of(journal->bytes) != 0 ? journal->bytes
               : file                                   ? file->bytes
                                                        : Bytes());
    }

private:
    static constexpr int kAttempts = 6;
    static constexpr int kErrorsOfOneLoss = 2;  // an fsync of each file

    uint8_t value_of(const Bytes& bytes) const {
        return !bytes.empty() && bytes == Bytes(size_, bytes[0]) ? bytes[0] : 0;
    }
    void verify(const Bytes& bytes) const {
        const uint8_t value = value_of(bytes);
        if (value < committed_ || value > attempted_)
            fail(
                fmt::format("A7: the database has transaction {}, but {} was reported as committed",
                            value,
                            committed_));
    }

    void attempt(int left, const client::StatusDone& done) {
        if (!is_undisturbed()) errors_due_ = kErrorsOfOneLoss;
        if (host_.was_full()) errors_due_ = kAttempts;  // it may have closed an unsynced journal
        run(script(), [=, this](const Status& status) {
            if (status.is_ok() || left == 1) return done(Status());
            sleep(kThought)([=, this](const Status&) { attempt(left - 1, done); });
        });
    }

    Command script() override {
        const Command read_state = just([this] {
            verify(file_.contents);
            committed_ = attempted_ = value_of(file_.contents);
        });
        std::vector<Command> commands{spawn(LossBook::kDatabase),
                                      open(file_, kReadAndWrite),
                                      lookup(journal_),
                                      when_reached([this] { return recover(); }),
                                      read(file_, size_ + 1),
                                      read_state};
        for (uint64_t i = random_.between(1, 3); i > 0; --i)
            commands.push_back(when_reached([this] { return transaction(); }));
        return in_sequence(std::move(commands));
    }

    Command store(Path& file, uint8_t value) {
        return in_sequence(
            {just([&file] { file.offset = 0; }), write(file, value, size_), fsync(file)});
    }

    Command recover() {
        if (!journal_.ino) return in_sequence({});
        const auto roll_back = [this] {
            const uint8_t value = value_of(journal_.contents);
            if (value == 0) return close(journal_);
            return in_sequence(
                {fsync(journal_), store(file_, value), close(journal_), unlink(journal_)});
        };
        return in_sequence(
            {open(journal_, kReadAndWrite), read(journal_, size_ + 1), when_reached(roll_back)});
    }

    Command transaction() {
        attempted_ = static_cast<uint8_t>(committed_ + 1);
        return in_sequence({create(journal_, kReadAndWrite),
                            store(journal_, committed_),
                            store(file_, attempted_),
                            close(journal_),
                            unlink(journal_),
                            just([this] { committed_ = attempted_; }),
                            think()});
    }

    Path& file_ = entry("db");
    Path& journal_ = entry("db-journal");
    uint8_t committed_ = kOld, attempted_ = kOld;
};

// It is an author of its own, so it has lost nothing else, and nobody accepts a loss for it.
class Service : public ShellJob {
public:
    Service(ShellHost& host, Prng random)
        : ShellJob(host,
                   {kFirstId + static_cast<uint32_t>(host.last_pid),
                    kFirstId + static_cast<uint32_t>(host.last_pid)},
                   random) {
        is_tracked_ = false;  // it destroys its earlier attempts
        if (!host.is_sole_writer) host.book.starts_afresh(author_);
    }

    void start(const client::StatusDone& done) override { attempt(kAttempts, done); }

    void check(const StoredFiles& stored) const override {
        const auto ino = host_.cluster.leader()->state().resolve(top_.ino, state_.name);
        if (!ino || host_.is_sole_writer) return;
        if (!stored.contains(*ino) || stored.at(*ino).bytes != Bytes(2 * half_, 1))
            fail(fmt::format("L2: {} was published, but is not whole", state_.name));
    }

private:
    static constexpr uint32_t kFirstId = 10'000;
    static constexpr int kAttempts = 8;

    void attempt(int left, const client::StatusDone& done) {
        run(script(), [=, this](const Status& status) {
            if (status.is_ok() || left == 1) return done(Status());
            sleep(kSecond)([=, this](const Status&) { attempt(left - 1, done); });
        });
    }

    Command script() override {
        return in_sequence({create(new_, kWriteOnly | client::OpenMode::kTruncate),
                            write(new_, 1, half_),
                            write(new_, 1, half_),
                            sleep(kThought),
                            close(new_),
                            rename(new_, state_)});
    }

    const uint64_t half_ = random_.between(1, 10'000);
    Path& new_ = path(top_, name_ + "-new");
    Path& state_ = path(top_, name_ + "-state");
};

class Chore : public ShellJob {
public:
    Chore(ShellHost& host, client::Author author, Prng random, OldFiles& old)
        : ShellJob(host, author, random), old_(old) {}

private:
    Command script() override {
        const uint64_t choice = random_.below(6);
        if (choice == 0) return link(path(top_, "0"), path(top_, name_));
        if (choice == 1) return rename(path(top_, "1"), path(top_, "2"), wire::kRenameExchange);
        if (choice == 2 || old_.count == OldFiles::kKept) return shorten();
        return unlink(path(top_, std::to_string(--old_.count)));
    }

    // One at a time: a truncation that another has overtaken would lengthen the file.
    Command shorten() {
        if (old_.is_busy) return in_sequence({});
        old_.is_busy = true;
        return [this](const client::StatusDone& done) {
            truncate(path(top_, "0"), --old_.size)([this, done](const Status& status) {
                old_.is_busy = false;
                done(status);
            });
        };
    }

    OldFiles& old_;
};

class Review : public ShellJob {
public:
    Review(ShellHost& host, client::Author author, Prng random, bool accepts)
        : ShellJob(host, author, random), accepts_(accepts) {}

private:
    Command script() override {
        const Command probe = rename(path(top_, "1"), path(top_, "2"), wire::kRenameExchange);
        return in_sequence({ignoring_failure(sync()),
                            ignoring_failure(probe),
                            accepts_ ? accept_loss() : in_sequence({})});
    }

    const bool accepts_;
};

}  // namespace

std::unique_ptr<ShellJob> make_job(ShellHost& host, client::Author author, Prng random) {
    switch (random.below(12)) {
        case 0:
        case 1:
        case 2: return std::make_unique<Replacement>(host, author, random);
        case 3:
        case 4: return std::make_unique<Move>(host, author, random);
        case 5: return std::make_unique<Tree>(host, author, random);
        case 6: return std::make_unique<Claim>(host, author, random);
        case 7: return std::make_unique<Rotation>(host, author, random);
        case 8:
        case 9: return std::make_unique<Service>(host, random);
        default: return std::make_unique<Database>(host, author, random);
    }
}

std::unique_ptr<ShellJob> make_chore(ShellHost& host,
                                     client::Author author,
                                     Prng random,
                                     OldFiles& old) {
    return std::make_unique<Chore>(host, author, random, old);
}

std::unique_ptr<ShellJob> make_review(ShellHost& host,
                                      client::Author author,
                                      Prng random,
                                      bool accepts) {
    return std::make_unique<Review>(host, author, random, accepts);
}

}  // namespace lumeofs::sim
