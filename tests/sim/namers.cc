// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/namers.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include "client/mount.h"
#include "client/names/kernel_view.h"
#include "common/base/log.h"
#include "tests/sim/nester.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kNothingLandsAfter = 60 * kSecond;  // that a dead client has sent
constexpr uint64_t kNamesEach = 3;                  // of a writer, in one directory
constexpr uint64_t kStepsPerParentMode = 40;
const FileTime kTimeOfCopies = FileTime::of(kSecond);

Nanos time_below(Prng& random, Nanos most) {
    return static_cast<Nanos>(random.below(static_cast<uint64_t>(most)));
}

NameHistory::File file_of(const client::Attr& attr) { return {attr.mode, attr.size}; }

// Of a file, only what a write-back does not change.
auto fields_of(const client::Attr& attr, bool with_times) {
    const bool all = S_ISDIR(attr.mode);
    return std::tuple(attr.mode,
                      attr.nlink,
                      all ? attr.version : 0,
                      with_times ? attr.btime_ns : 0,
                      with_times && all ? attr.mtime.bits() : 0,
                      with_times && all ? attr.ctime_ns : 0);
}

size_t writer_of(const std::string& name) { return static_cast<size_t>(name[0] - 'A'); }

}  // namespace

class Namers::Writer {
public:
    Writer(Namers& all, size_t client, NameKernel& kernel)
        : all_(all),
          client_(client),
          history_(all.histories_[client]),
          kernel_(kernel),
          loop_(*all.cluster_.client(client).loop),
          vfs_(*all.cluster_.client(client).vfs),
          random_(all.random_.next()),
          rest_(loop_) {
        loop_.after(history_ ? kNothingLandsAfter : 0, [this] { recover(); });
    }
    const char* doing = "starting";  // null: it has ended

    void has_seen(const client::Attr& attr) { newest_ = std::max(newest_, attr.btime_ns); }

    // A change just after a look is the one that meets a late answer.
    void change_next(const Name& name) {
        next_ = name;
        if (rest_.running())
            rest_.start(time_below(random_, 10 * kMillisecond), [this] { step(); });
    }

private:
    using State = NameHistory::State;

    uint64_t losses() const {
        const client::ClientStatus status = vfs_.status();
        return status.sessions_lost + status.writes_lost + status.late_errors;
    }

    bool clocks_agree() const { return (all_.cluster_.excuses & kWrongClock) == 0; }

    void fail(const std::string& what, const client::Attr& attr) {
        all_.cluster_.fail(fmt::format("writer {}, inode {}: {}", client_, attr.ino.value, what));
    }

    // Only a loss excuses an error. `unlock`: of the directories.
    template <typename Next>
    auto then(
        const char* what, Next next, const Task& unlock = [] {}) {
        doing = what;
        LFS_LOG(debug, "writer {}: {}", client_, what);
        return [=, this](const auto& result) {
            if (result.is_ok()) return next(result), unlock();
            if (losses() == losses_) {
                all_.cluster_.fail(fmt::format(
                    "writer {}: {}: {}", client_, what, Status(result.code()).to_string()));
            }
            // The change may have happened.
            kernel_.forget_names();
            unlock();
            loop_.after(kSecond, [this] { recover(); });
        };
    }

    void go_on() {
        const bool rests = random_.chance(1, 15);
        rest_.start(time_below(random_, rests ? 4 * kSecond : 2 * kMillisecond),
                    [this] { step(); });
    }

    // Now its death would show most.
    void invite_death(uint64_t one_in) {
        if (all_.shared_.kill_client && random_.chance(1, one_in))
            all_.shared_.kill_client(client_);
    }

    void step() {
        if (losses() != losses_) return recover();
        if (all_.finishing_) return survey(false);
        if (random_.chance(1, 25)) return sync();
        const Name name = std::exchange(next_, {}).value_or(all_.any_name(client_, random_));
        const Name other = all_.any_name(client_, random_);
        if (++steps_ % kStepsPerParentMode == 0) return set_parent_mode(name.first);
        // The kernel looks a name up before it changes it.
        kernel_.look_up(name, [=, this](const Result<InodeId>&) {
            kernel_.with_locks({name.first, other.first}, [=, this](const Task& unlock) {
                if (losses() == losses_) return change(name, other, unlock);
                unlock();
                recover();
            });
        });
    }

    void change(const Name& name, const Name& other, const Task& unlock) {
        const State& now = history_->now();
        if (!now.names.contains(name)) return make(name, unlock);
        const InodeId ino = now.names.at(name);
        const bool directory = S_ISDIR(now.files.at(ino).mode), free = !now.names.contains(other);
        const uint64_t what = random_.below(10);
        if (what < 2) return set_mode(ino, unlock);
        if (marked_.contains(ino)) return remove(name, unlock);
        if (what < 3 && free && !directory) return link(ino, other, unlock);
        // Only a loss leaves a file empty, and it then replaces nothing (R3).
        const bool replaces = !free && now.files.at(ino).size > 0 && now.names.at(other) != ino &&
                              !directory && !S_ISDIR(now.files.at(now.names.at(other)).mode);
        what < 7 && (free || replaces) ? rename(name, other, unlock) : remove(name, unlock);
    }

    void begin(const std::function<void(State&)>& change) {
        State next = history_->now();
        change(next);
        std::erase_if(next.files, [&next](const auto& file) {
            return std::ranges::none_of(
                next.names, [&file](const auto& name) { return name.second == file.first; });
        });
        history_->begin(std::move(next));
    }

    void make(const Name& name, const Task& unlock) {
        const uint32_t mode = random_.chance(1, 6) ? S_IFDIR | 0755 : S_IFREG | 0644;
        begin([&](State& next) {
            next.names[name] = NameHistory::kUnknown;
            next.files[NameHistory::kUnknown] = {mode};
        });
        const auto made = [=, this, seen = newest_](const client::Attr& attr) {
            if (!all_.made_.insert(attr.ino).second) fail("N7: a number is made again", attr);
            if (attr.btime_ns < seen && clocks_agree())
                fail("N8: it is older than what was seen before", attr);
            history_->end(attr.ino);
            kernel_.named(name, attr, loop_.now());
        };
        if (S_ISDIR(mode)) {
            const auto next = [=, this](const auto& attr) { made(*attr), go_on(); };
            return vfs_.mkdir({}, name.first, name.second, 0755, then("mkdir", next, unlock));
        }
        const auto next = [=, this](const auto& opened) {
            made(opened->attr);
            if (random_.chance(1, 2)) next_ = name;
            loop_.post([=, this] { fill(opened->attr.ino, opened->handle); });
        };
        const uint32_t flags = 1 | client::OpenMode::kExclusive;
        vfs_.create({}, name.first, name.second, 0644, flags, then("create", next, unlock));
    }

    // The kernel says a moment after close(2) that it was the last one.
    void fill(InodeId ino, client::HandleId handle) {
        const uint64_t size = random_.between(1, random_.chance(1, 3) ? 9'000 : 300);
        const Task release = [=, this] {
            loop_.after(time_below(random_, kMillisecond),
                        [=, this] { vfs_.release(handle, [](const Status&) {}); });
        };
        const auto written = [=, this](const auto&) {
            kernel_.changed(ino);
            history_->end();
            const auto closed = [=, this](const auto&) {
                if (random_.chance(1, 2)) return go_on();
                loop_.after(time_below(random_, 2 * kMillisecond), [=, this] { set_time(ino); });
            };
            vfs_.close_descriptor({}, handle, 1, then("close", closed));
        };
        begin([&](State& next) { next.files.at(ino).size = size; });
        vfs_.write({}, handle, 0, Buffer::copy_of(Bytes(size, 7)), then("write", written, release));
    }

    // As rsync does. Nothing writes the file afterwards.
    void set_time(InodeId ino) {
        if (losses() != losses_) return recover();
        client::SetAttrs attrs;
        attrs.mtime = kTimeOfCopies;
        const auto next = [=, this](const auto& attr) {
            dated_.insert(ino);
            check_time(*attr);
            kernel_.changed(ino);
            go_on();
        };
        vfs_.setattr({}, ino, 0, attrs, then("utimes", next));
    }

    void check_time(const client::Attr& attr) {
        const bool has_time = attr.mtime == kTimeOfCopies;
        if (!has_time && dated_.contains(attr.ino) && losses() == losses_)
            fail("A8: its data has undone the time that was set later", attr);
        const bool is_marked =
            (attr.flags & (InodeFlags::kDataPending | InodeFlags::kLostData)) != 0 ||
            vfs_.parts().losses().is_marked(attr.ino);
        if (has_time && attr.size == 0 && !is_marked && losses() == losses_)
            fail("A8: it has its time, but neither its data nor a mark", attr);
    }

    void set_mode(InodeId ino, const Task& unlock) {
        client::SetAttrs attrs;
        attrs.mode = static_cast<uint32_t>(random_.below(01000));
        begin([&](State& next) {
            next.files.at(ino).mode = (next.files.at(ino).mode & S_IFMT) | *attrs.mode;
        });
        const auto next = [=, this](const auto&) { kernel_.changed(ino), ended(); };
        unlock();
        vfs_.setattr({}, ino, 0, attrs, then("chmod", next));
    }

    void set_parent_mode(InodeId dir) {
        client::SetAttrs attrs;
        attrs.mode = static_cast<uint32_t>(random_.below(01000));
        const auto next = [=, this](const Result<client::Attr>& now) {
            kernel_.changed(dir);
            for (size_t i = 0; i < all_.cluster_.clients(); ++i) {
                client::Vfs* other = all_.cluster_.client(i).vfs.get();
                const auto kept =
                    other ? other->parts().attributes.permissions({}, dir) : std::nullopt;
                // Another volume may use the same number.
                if (kept && kept->btime_ns == now->btime_ns && kept->version < now->version &&
                    kept->mode != now->mode)
                    fail(fmt::format("N18: client {} keeps an old mode", i), *now);
            }
            go_on();
        };
        vfs_.setattr({}, dir, 0, attrs, then("chmod of a parent", next));
    }

    void link(InodeId ino, const Name& name, const Task& unlock) {
        begin([&](State& next) {
            next.names[name] = ino;
            next.files.at(ino).whole = true;
        });
        const auto next = [=, this](const auto& attr) {
            kernel_.named(name, *attr, loop_.now());
            ended();
        };
        vfs_.link({}, ino, name.first, name.second, then("link", next, unlock));
    }

    void rename(const Name& from, const Name& to, const Task& unlock) {
        const State& now = history_->now();
        const bool replaces_by_chunk =
            now.names.contains(to) && now.files.at(now.names.at(from)).size > kInlineMax;
        begin([&](State& next) {
            next.files.at(next.names.at(from)).whole |= next.names.contains(to);
            next.names[to] = next.names.extract(from).mapped();
        });
        const auto next = [=, this](const auto&) {
            kernel_.moved(from, to);
            if (replaces_by_chunk) invite_death(2);
            ended();
        };
        vfs_.rename(
            {}, from.first, from.second, to.first, to.second, 0, then("rename", next, unlock));
    }

    void remove(const Name& name, const Task& unlock) {
        const bool directory =
            S_ISDIR(history_->now().files.at(history_->now().names.at(name)).mode);
        begin([&](State& next) { next.names.erase(name); });
        const auto next = [=, this](const auto&) { kernel_.removed(name), ended(); };
        directory ? vfs_.rmdir({}, name.first, name.second, then("rmdir", next, unlock))
                  : vfs_.unlink({}, name.first, name.second, then("unlink", next, unlock));
    }

    void ended() {
        history_->end();
        if (all_.shared_.cut_client && random_.chance(1, 60) && vfs_.status().changes_logged > 0)
            all_.shared_.cut_client(client_);
        go_on();
    }

    void sync() {
        const auto& names = history_->now().names;
        const auto file = names.find(all_.any_name(client_, random_));
        if (file == names.end()) return sync([this] { go_on(); });
        const auto shown = [this](const auto& attr) { sync([=, this] { compare(*attr); }); };
        vfs_.getattr({}, file->second, 0, then("stat", shown));
    }

    void sync(const Task& next) {
        const auto synced = [=, this](const auto&) {
            if (losses() == losses_) history_->synced();
            invite_death(20);
            next();
        };
        sync_root(then("fsync", synced));
    }

    void compare(const client::Attr& shown) {
        const auto told = [=, this](const auto& attr) {
            const auto was = fields_of(shown, clocks_agree()),
                       is = fields_of(*attr, clocks_agree());
            check_time(*attr);
            if (losses() == losses_ && was != is)
                fail(fmt::format("N4: {} was shown, and the leader has {}", was, is), shown);
            go_on();
        };
        vfs_.getattr(asks_leader(), shown.ino, 0, then("stat at the leader", told));
    }

    void sync_root(const client::StatusDone& done) {
        vfs_.opendir({}, kRootInode, [=, this](const Result<client::HandleId>& dir) {
            vfs_.fsyncdir({}, *dir, [=, this](const Status& status) {
                vfs_.releasedir(*dir);
                done(status);
            });
        });
    }

    // --- what is left

    // These go to the leader: it is told to check permissions.
    static client::Caller asks_leader() { return {.check = true}; }

    void recover() {
        doing = "recovering";
        losses_ = losses();
        dated_.clear();
        const auto missing = std::ranges::find(all_.directories_, InodeId{});
        if (missing == all_.directories_.end()) {
            // The root tells of a lost nest, once.
            const auto told = [this](const Status&) { await_marks(); };
            return vfs_.sync_all({}, [=, this](const Status&) { sync_root(told); });
        }
        const std::string name = fmt::format("names{}", missing - all_.directories_.begin());
        vfs_.mkdir(asks_leader(), kRootInode, name, 0755, [=, this](const auto&) {
            vfs_.lookup(asks_leader(), kRootInode, name, [=, this](const auto& attr) {
                if (attr) *missing = attr->ino;
                loop_.after(attr ? 0 : kSecond, [this] { recover(); });
            });
        });
    }

    // A file that has lost data gets no new name. Marking it in the cluster may change its size.
    void await_marks() {
        doing = "waiting for marks";
        client::Mount& mount = vfs_.parts();
        for (const auto& [key, mark] : mount.losses().marks()) marked_.insert(key.ino);
        if (!mount.loss_keeper.send_marks()) return survey(true);
        loop_.after(100 * kMillisecond, [this] { await_marks(); });
    }

    void survey(bool lost, State found = {}, size_t at = 0) {
        doing = "surveying";
        if (losses() != losses_) return void(loop_.after(kSecond, [this] { recover(); }));
        if (at == all_.directories_.size() * kNamesEach) return judge(lost, std::move(found));
        const Name name{all_.directories_[at / kNamesEach],
                        fmt::format("{:c}{}", static_cast<char>('A' + client_), at % kNamesEach)};
        vfs_.lookup(asks_leader(), name.first, name.second, [=, this](const auto& attr) mutable {
            if (attr) check_time(*attr);
            if (attr) found.names[name] = attr->ino;
            if (attr) found.files[attr->ino] = file_of(*attr);
            if (attr && (attr->flags & InodeFlags::kLostData) != 0) marked_.insert(attr->ino);
            const bool known = attr || attr.code() == Errc::noent;
            loop_.after(known ? 0 : kSecond, [=, this] { survey(lost, found, at + known); });
        });
    }

    void judge(bool lost, State found) {
        const std::string wrong = history_ ? history_->check(found, lost) : "";
        if (!wrong.empty()) all_.cluster_.fail(fmt::format("writer {}: {}", client_, wrong));
        history_ = std::make_shared<NameHistory>(std::move(found));
        lost ? go_on() : void(doing = nullptr);
    }

    Namers& all_;
    const size_t client_;
    std::shared_ptr<NameHistory>& history_;
    NameKernel& kernel_;
    Loop& loop_;
    client::Vfs& vfs_;
    Prng random_;
    Timer rest_;
    uint64_t steps_ = 0;
    std::optional<Name> next_;
    uint64_t losses_ = 0;
    std::set<InodeId> marked_;
    std::set<InodeId> dated_;  // since the last loss
    Nanos newest_ = 0;         // birth that its host has seen
};

class Namers::Watcher {
public:
    Watcher(Namers& all, size_t client, NameKernel& kernel, Writer& writer)
        : all_(all),
          client_(client),
          kernel_(kernel),
          own_writer_(writer),
          loop_(*all.cluster_.client(client).loop),
          random_(all.random_.next()) {
        go_on();
    }

private:
    void go_on() {
        const Nanos most = random_.chance(1, 3) ? all_.watch_pause_ : 5 * kMillisecond;
        if (!all_.finishing_) loop_.after(time_below(random_, most), [this] { look(); });
    }

    // At a name, or at a file by its number: as who has it open by O_PATH.
    void look() {
        const size_t writer = random_.below(all_.hosts_.size());
        const std::shared_ptr<NameHistory> history = all_.histories_[writer];
        if (!history) return go_on();
        const Name name = all_.any_name(writer, random_);
        const auto seen = [=, this, first = history->answered()](NameHistory::Look look) {
            look.by_other = writer != client_;
            look.first = first;
            look.at = all_.cluster_.world.now();
            history->seen(std::move(look));
        };
        const auto file = history->now().names.find(name);
        if (file != history->now().names.end() && random_.chance(1, 2)) {
            return kernel_.stat(file->second, [=, this](const Result<client::Attr>& attr) {
                if (attr) seen({{}, attr->ino, file_of(*attr)});
                if (attr) own_writer_.has_seen(*attr);
                go_on();
            });
        }
        kernel_.look_up(name, [=, this](const Result<InodeId>& ino) {
            if (ino || ino.code() == Errc::noent) seen({name, ino ? *ino : InodeId{}});
            ino&& random_.chance(1, 3) ? look_again(writer, name) : go_on();
        });
    }

    // When its time is over, so that the kernel asks without the lock.
    void look_again(size_t writer, const Name& name) {
        loop_.after(client::KernelView::kTime + kMillisecond, [=, this] {
            kernel_.look_up(name, [this](const auto&) { go_on(); });
            all_.provoke(writer, name);
        });
    }

    Namers& all_;
    const size_t client_;
    NameKernel& kernel_;
    Writer& own_writer_;
    Loop& loop_;
    Prng random_;
};

struct Namers::Host {
    Host(Namers& all, size_t client)
        : process(all.cluster_.client(client)),
          start(process.starts),
          kernel(all.cluster_.client(client), Prng(all.random_.next()), all.expires_),
          writer(all, client, kernel),
          watcher(all, client, kernel, writer),
          nester(all.cluster_, client, Prng(all.random_.next()), [&all, client](const auto& nest) {
              const auto& next = all.hosts_[(client + 1) % all.hosts_.size()];
              if (next && next->lives()) next->nester.try_to_remove(nest);
          }) {}
    bool lives() const { return process.loop && process.starts == start; }

    const Process& process;
    const uint64_t start;
    NameKernel kernel;
    Writer writer;
    Watcher watcher;
    Nester nester;
    std::unique_ptr<Swapper> swapper;
};

Namers::Namers(Cluster& cluster, const Shared& shared, uint64_t seed)
    : cluster_(cluster),
      shared_(shared),
      random_(Prng(seed).fork("namers")),
      abroad_(random_.chance(1, 2) ? random_.below(30) : 0),
      watch_pause_(random_.chance(1, 2) ? 40 * kSecond : 4 * kSecond),
      expires_(random_.chance(4, 5)),
      directories_(2 * cluster.clients()),
      histories_(cluster.clients()),
      hosts_(cluster.clients()) {}

Namers::~Namers() = default;

Namers::Name Namers::any_name(size_t writer, Prng& random) const {
    const size_t dir = random.below(100) < abroad_ ? random.below(directories_.size())
                                                   : 2 * writer + random.below(2);
    return {directories_[dir],
            fmt::format("{:c}{}", static_cast<char>('A' + writer), random.below(kNamesEach))};
}

void Namers::provoke(size_t writer, const Name& name) {
    if (hosts_[writer] && hosts_[writer]->lives()) hosts_[writer]->writer.change_next(name);
}

void Namers::tick() {
    for (size_t i = 0; i < histories_.size(); ++i) {
        if (!histories_[i]) continue;
        const Process& process = cluster_.client(i);
        if (process.loop && process.started && !process.vfs->status().lease_valid)
            histories_[i]->expired();
    }
    for (size_t i = 0; i < hosts_.size(); ++i) {
        Process& client = cluster_.client(i);
        if (hosts_[i] && !hosts_[i]->lives()) hosts_[i].reset();
        if (!hosts_[i] && client.loop && client.started)
            hosts_[i] = std::make_unique<Host>(*this, i);
        if (!hosts_[i]) continue;
        Host& host = *hosts_[i];
        if (shared_.launchers && !host.swapper)
            host.swapper = std::make_unique<Swapper>(cluster_, i, Prng(random_.next()), swaps_);
        if (finishing_) host.nester.finish();
        if (finishing_ && host.swapper) host.swapper->finish();
        look_into(host.kernel, i);
    }
}

// A program could see all that a kernel has, also while its client stands still.
void Namers::look_into(const NameKernel& kernel, size_t client) {
    const auto seen = [&](size_t writer, NameHistory::Look look) {
        if (!histories_[writer]) return;
        look.by_other = writer != client;
        look.first = histories_[writer]->answered();
        look.at = cluster_.world.now();
        histories_[writer]->seen(std::move(look));
    };
    for (const auto& [name, ino] : kernel.names()) seen(writer_of(name.second), {name, ino});
    for (const client::Attr& attr : kernel.attrs()) {
        for (size_t writer = 0; writer < hosts_.size(); ++writer) {
            if (histories_[writer] && histories_[writer]->now().files.contains(attr.ino))
                seen(writer, {{}, attr.ino, file_of(attr)});
        }
    }
}

std::vector<InodeId> Namers::directories() const {
    std::vector<InodeId> all = directories_;
    for (const auto& host : hosts_) {
        if (host) all.push_back(host->nester.nest());
    }
    return all;
}

std::string Namers::unfinished() const {
    std::string text;
    for (size_t i = 0; i < hosts_.size(); ++i) {
        if (hosts_[i] && hosts_[i]->writer.doing)
            text += fmt::format("writer {}: {}; ", i, hosts_[i]->writer.doing);
        if (hosts_[i] && hosts_[i]->nester.doing)
            text += fmt::format("nester {}: {}; ", i, hosts_[i]->nester.doing);
        if (hosts_[i] && hosts_[i]->swapper && hosts_[i]->swapper->doing)
            text += fmt::format("swapper {}: {}; ", i, hosts_[i]->swapper->doing);
    }
    return text;
}

}  // namespace lumeofs::sim
