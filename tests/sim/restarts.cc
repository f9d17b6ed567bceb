// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/restarts.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "metad/namespace/state_machine.h"
#include "tests/sim/pending_files.h"
#include "tests/sim/restart_faults.h"
#include "tests/sim/shell_jobs.h"

namespace lumeofs::sim {
namespace {

client::OnLoss policy_of(uint64_t seed) {
    const uint64_t choice = Prng(seed).fork("on_loss").below(10);
    if (choice == 0) return client::OnLoss::mount;
    return choice == 1 ? client::OnLoss::go_on : client::OnLoss::author;
}

// A call without a program, which is repeated after a crash.
Command plain_call(GuardedMount& mount, const GuardedMount::Request& request) {
    return [=, &mount](const client::StatusDone& done) { mount.call(request, true, done); };
}

class RestartScenario : public Restarts {
public:
    RestartScenario(Cluster& cluster, uint64_t seed, const Wishes& wishes)
        : cluster_(cluster),
          random_(Prng(seed).fork("restarts")),
          policy_(policy_of(seed)),
          mix_(RestartFaults::mix_of(seed, wishes)),
          mount_(cluster, "host", [this](client::ClientOptions& options) { configure(options); }),
          other_(cluster, "other", [](client::ClientOptions&) {}),
          book_(policy_, mix_.cause(), [this] { return mount_.setbacks(); }),
          host_{cluster, mount_, book_},
          faults_(host_, other_, mix_, random_.fork("faults")) {
        mount_.on_journal_lost = [this](bool interrupts_calls) {
            if (!mix_.damages_journals && !mix_.has_others)
                cluster_.fail("J1: a crash has left no journal that can be continued");
            book_.crashed(interrupts_calls);
        };
        for (const ProcessId id : {mount_.id(), other_.id()}) cluster.start(*cluster.of(id));
        set_up();
    }

    bool is_ready() const override { return is_ready_ && mount_.is_serving(); }
    void begin() override {
        for (User& user : users_) rest(user);
    }
    void disturb() override { faults_.tick(); }
    bool wants_more_faults() const override { return faults_.wants_more(); }
    uint64_t faults() const override { return faults_.fired(); }
    uint64_t operations() const override { return host_.calls; }

    void finish() override {
        faults_.heal();
        stage_ = "the last jobs";
        is_finishing_ = true;
    }
    std::string unfinished() const override {
        return stage_ == nullptr ? ""
                                 : fmt::format("{}; {}", stage_, mount_.state() + other_.state());
    }

    void check_end() override {
        for (const auto& job : jobs_) job->check(stored_);
        for (const InodeId ino : host_.synced) {
            if (stored_.contains(ino) && stored_.at(ino).is_pending)
                cluster_.fail(
                    fmt::format("L5: inode {} was synced, but cannot be read", ino.value));
        }
        if (book_.hazards() == 0 && mount_.setbacks() > 0)
            cluster_.fail("J2: the client has lost a session, a lease or a change without a cause");
        for (const LossBook::Change& change : book_.changes()) {
            if (change.kind == LossBook::Change::Kind::append && stored_bytes(change) > change.size)
                cluster_.fail(fmt::format("J3: inode {} has an append twice", change.ino.value));
            if (!is_lost(change)) continue;
            if (!book_.may_be_lost(change))
                cluster_.fail(fmt::format("J2: a change of inode {} is lost", change.ino.value));
            LFS_LOG(debug, "{} has lost a change of {}", name_of(change.author), change.ino.value);
            const std::string wrong = book_.check_fence(change, host_.was_full());
            if (!wrong.empty()) cluster_.fail(wrong);
        }
    }

private:
    struct User {
        client::Author author;
    };
    static constexpr client::Author kAdministrator{6, 0};
    static constexpr uint64_t kGroupsInUse = 10;

    void after(Nanos most, Task task) {
        const auto time = static_cast<Nanos>(random_.below(static_cast<uint64_t>(most)));
        cluster_.world.at(cluster_.world.now() + time, std::move(task));
    }

    void configure(client::ClientOptions& options) {
        host_.is_sole_writer = options.deferred().sole_writer;
        options.on_loss = policy_;
    }

    void set_up() {
        std::vector<Command> commands{plain_call(other_, [this](auto& vfs, const auto& done) {
            vfs.mkdir({.check = true}, kRootInode, "jobs", 0777, [=, this](const auto& dir) {
                if (dir) host_.directory = dir->ino;
                done(dir.status());
            });
        })};
        for (int i = 0; i < old_.count; ++i) {
            commands.push_back(plain_call(other_, [=, this](auto& vfs, const auto& done) {
                const auto made = [=, &vfs](const Result<client::Attr>& file) {
                    if (!file || i > 0) return done(file.status());
                    client::SetAttrs attrs;
                    attrs.size = OldFiles::kSize;
                    vfs.setattr(
                        {}, file->ino, 0, attrs, [=](const auto& set) { done(set.status()); });
                };
                vfs.mknod(
                    {.check = true}, host_.directory, std::to_string(i), S_IFREG | 0666, 0, made);
            }));
        }
        in_sequence(std::move(commands))([this](const Status& status) {
            if (!status.is_ok()) cluster_.fail("no directory for jobs: " + status.to_string());
            is_ready_ = true;
        });
    }

    // --- the users

    Command command_of(std::unique_ptr<ShellJob> job) {
        return [started = jobs_.emplace_back(std::move(job)).get()](const auto& done) {
            started->start(done);
        };
    }
    Command review(const client::Author& author, bool accepts) {
        return command_of(make_review(host_, author, Prng(random_.next()), accepts));
    }

    void rest(User& user, bool has_failed = false) {
        after(pause_, [=, this, &user] { work(user, has_failed); });
    }

    void work(User& user, bool has_failed) {
        if (!cluster_.violation().empty()) return;
        if (is_finishing_) return ++users_done_ == std::size(users_) ? conclude() : void();
        const auto then = [this, &user](const Status& status) { rest(user, !status.is_ok()); };
        if (random_.chance(1, has_failed ? patience_ : 60))
            return random_.chance(1, 3) ? restart(user) : review(user.author, true)(then);
        const Prng random(random_.next());
        command_of(random_.chance(1, has_failed ? 2 : 10)
                       ? make_chore(host_, user.author, random, old_)
                       : make_job(host_, user.author, random))(then);
    }

    // A restarted service has a new control group.
    void restart(User& user) {
        if (user.author.group != 0) user.author.group += kGroupsInUse;
        rest(user);
    }

    // --- the end

    uint64_t stored_bytes(const LossBook::Change& change) const {
        const auto file = stored_.find(change.ino);
        if (file == stored_.end()) return 0;
        return static_cast<uint64_t>(std::ranges::count(file->second.bytes, change.byte));
    }
    bool lacks_data(const LossBook::Change& one) const { return stored_bytes(one) < one.size; }

    bool is_lost(const LossBook::Change& change) const {
        using Kind = LossBook::Change::Kind;
        if (change.is_of_data()) return lacks_data(change);
        metad::StateMachine& state = cluster_.leader()->state();
        if (change.kind == Kind::creation) return !state.inode(change.ino);
        const bool is_named = state.resolve(change.name.parent, change.name.name) == change.ino;
        return is_named == (change.kind == Kind::removal);
    }

    Command stage(const char* name, const std::function<Command()>& make) {
        return in_sequence({just([=, this] { stage_ = name; }), when_reached(make)});
    }

    void conclude() {
        const auto reviews = [this] {
            std::vector<Command> commands;
            for (const User& user : users_) commands.push_back(review(user.author, false));
            commands.push_back(review(kAdministrator, true));
            return in_sequence(std::move(commands));
        };
        const auto reads = [this] {
            std::vector<Command> commands;
            for (const InodeId ino : host_.files) commands.push_back(read_back(ino, 3));
            return in_sequence(std::move(commands));
        };
        const auto unmount = [](GuardedMount& mount) -> Command {
            return [&mount](const auto& done) { mount.unmount([done] { done(Status()); }); };
        };
        in_sequence({stage("the last barriers", reviews),
                     stage("reading the outcome", reads),
                     stage("trying marked files", [this] { return try_links(mount_); }),
                     stage("unmounting", [=, this] { return unmount(mount_); }),
                     stage("trying marks in the cluster", [this] { return try_links(other_); }),
                     stage("unmounting", [=, this] { return unmount(other_); })})(
            [this](const Status& status) {
                if (!status.is_ok())
                    cluster_.fail(fmt::format("{}: {}", stage_, status.to_string()));
                stage_ = nullptr;
            });
    }

    // The reader may learn only now that an earlier fault has ended its session.
    Command read_back(InodeId ino, int tries) {
        const auto request = [=, this](client::Vfs& vfs, const client::StatusDone& done) {
            vfs.open({}, ino, client::OpenMode::kAsStored, [=, this, &vfs](const auto& file) {
                if (file.code() == Errc::stale || file.code() == Errc::noent) return done(Status());
                if (!file) return done(file.status());
                vfs.read({}, file->handle, 0, kMaxIoBytes, [=, this, &vfs](const auto& data) {
                    vfs.release(file->handle, [](const Status&) {});
                    if (!data) return done(data.status());
                    StoredFile& stored = stored_[ino] = {{}, is_pending(file->attr)};
                    for (const Buffer& part : data->parts)
                        stored.bytes.insert(
                            stored.bytes.end(), part.data(), part.data() + part.size());
                    done(Status());
                });
            });
        };
        return [=, this](const client::StatusDone& done) {
            plain_call(other_, request)([=, this](const Status& status) {
                status.is_ok() || tries == 1 ? done(status) : read_back(ino, tries - 1)(done);
            });
        };
    }

    // All fences have ended, so only a mark can refuse a link.
    Command try_links(GuardedMount& mount) {
        std::vector<Command> commands;
        for (const LossBook::Change& change : book_.changes()) {
            if (!change.is_of_data() || !stored_.contains(change.ino) || !lacks_data(change))
                continue;
            const std::string name = fmt::format("link-{}-{}", mount.id(), change.first);
            commands.push_back(plain_call(mount, [=, this](auto& vfs, const auto& done) {
                vfs.link({}, change.ino, host_.directory, name, [=](const auto& linked) {
                    const bool is_log = change.kind == LossBook::Change::Kind::append;
                    if (linked.is_ok() == is_log) return done(Status());
                    done(Status(Errc::corrupt,
                                fmt::format("L2: inode {} has lost {}, and a link to it returns {}",
                                            change.ino.value,
                                            is_log ? "only appends" : "data",
                                            linked.status().to_string())));
                });
            }));
        }
        return in_sequence(std::move(commands));
    }

    Cluster& cluster_;
    Prng random_;
    const client::OnLoss policy_;
    const RestartFaults::Mix mix_;
    GuardedMount mount_, other_;
    LossBook book_;
    ShellHost host_;
    RestartFaults faults_;
    // Two users share a group, one of them is also in another, and root may join them.
    User users_[5] = {
        {{1, 1'000}}, {{1, 1'001}}, {{2, 1'000}}, {{0, 1'001}}, {{random_.between(1, 3), 0}}};
    const uint64_t patience_ = random_.between(2, 8);  // failures until a user reacts, on average
    const Nanos pause_ = 500 * kMillisecond;           // between a user's jobs, at most
    OldFiles old_;
    std::vector<std::unique_ptr<ShellJob>> jobs_;
    StoredFiles stored_;
    bool is_ready_ = false, is_finishing_ = false;
    size_t users_done_ = 0;
    const char* stage_ = "running jobs";  // null: all has ended
};

}  // namespace

std::unique_ptr<Restarts> make_restarts(Cluster& cluster, uint64_t seed, const Wishes& wishes) {
    return std::make_unique<RestartScenario>(cluster, seed, wishes);
}

}  // namespace lumeofs::sim
