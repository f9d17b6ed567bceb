// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lockers.h"

#include <fmt/format.h>

#include <list>

#include "tests/sim/program.h"

namespace lumeofs::sim {

class Lockers::Program {
public:
    Program(Lockers& all, size_t client, Kernel& kernel)
        : all_(all),
          book_(all.book_),
          kernel_(kernel),
          loop_(*all.cluster_.client(client).loop),
          vfs_(*all.cluster_.client(client).vfs),
          random_(all.random_.next()),
          life_{client} {
        caller_.pid = ++all.last_pid_;
        go_on();
    }
    const char* doing = "starting";  // null: it has ended

private:
    static constexpr uint64_t kNumbers = LockBook::kNumbers;

    // Only a loss excuses an error.
    template <typename Next>
    auto then(const char* what, Next next) {
        doing = what;
        return [=, this](const auto& result) {
            if (result.is_ok()) return loop_.post([=] { next(result); });
            if (life_ == book_.life_of(life_.client))
                all_.cluster_.fail(fmt::format(
                    "program {}: {}: {}", caller_.pid, what, Status(result.code()).to_string()));
            // It may try again under the lock that it believes to have.
            const bool again = !all_.one_file_ && random_.chance(3, 4);
            loop_.after(kBeat / 4, [=, this] { again ? close_numbers() : close_all(); });
        };
    }

    void go_on() {
        const Nanos most = random_.chance(1, 20)  ? 3 * kSecond
                           : random_.chance(1, 2) ? 60 * kMillisecond
                                                  : kMillisecond;
        loop_.after(static_cast<Nanos>(random_.below(static_cast<uint64_t>(most))),
                    [this] { step(); });
    }

    void step() {
        if (!locks_ && all_.finishing_) return void(doing = nullptr);
        if (!locks_) return open_locks();
        if (all_.finishing_ || random_.chance(1, 15)) return close_all();
        if (numbers_ && !all_.one_file_ && random_.chance(1, all_.reopens_ ? 2 : 50))
            return close_numbers();
        if (random_.chance(1, 8)) return change_mode();
        if (std::ranges::max(held_) == LockType::write && random_.chance(1, 4))
            return append_zeros();
        const uint64_t which = random_.below(kNumbers);
        if (held_[which] == LockType::none || random_.chance(1, 3)) return change_lock(which);
        if (!numbers_) return open(all_.numbers_, numbers_);
        use_number(which);
    }

    void open_locks() {
        life_ = book_.life_of(life_.client);
        if (!all_.numbers_) return make("numbers", all_.numbers_);
        if (!all_.locks_) return make(all_.one_file_ ? "numbers" : "locks", all_.locks_);
        open(all_.locks_, locks_);
    }

    void make(const char* name, InodeId& ino) {
        // The leader is to check it, so it is durable.
        vfs_.create({.check = true},
                    kRootInode,
                    name,
                    0644,
                    0,
                    then("create", [this, &ino](const auto& made) {
                        ino = made->attr.ino;
                        vfs_.release(made->handle, [this](const Status&) { go_on(); });
                    }));
    }

    void open(InodeId ino, std::optional<Kernel::File>& file) {
        kernel_.open(
            caller_, ino, random_.chance(2, 3), then("open", [this, &file](const auto& opened) {
                file = *opened;
                opened_in_ = book_.life_of(life_.client);
                go_on();
            }));
    }

    void close_numbers() {
        if (!numbers_) return go_on();
        kernel_.close(*std::exchange(numbers_, std::nullopt), 0, [this] { go_on(); });
    }

    void close_all() {
        doing = "close";
        for (uint64_t which = 0; which < kNumbers; ++which) hold(which, LockType::none);
        const auto file = std::exchange(numbers_ ? numbers_ : locks_, std::nullopt);
        if (!file) return go_on();
        kernel_.close(*file, static_cast<uint64_t>(caller_.pid), [this] { close_all(); });
    }

    // The other mount may yield its lease for that, and keep its pages (F9).
    void change_mode() {
        client::SetAttrs attrs;
        attrs.mode = random_.chance(1, 2) ? 0644 : 0666;
        vfs_.setattr({.check = true}, all_.numbers_, 0, attrs, then("chmod", [this](const auto&) {
                         go_on();
                     }));
    }

    // Behind the numbers. The other mount may keep its earlier pages meanwhile (F10).
    void append_zeros() {
        const auto append = [this](const Result<client::Opened>& opened) {
            const auto ended = then("append", [this](const auto&) { go_on(); });
            const auto close = [=, this](const Result<uint64_t>& count) {
                vfs_.flush(caller_, opened->handle, [=, this](const Status&) {
                    vfs_.release(opened->handle, [=](const Status&) { ended(count); });
                });
            };
            if (opened->attr.size <= (kNumbers - 1) * kBlockSize) return close(uint64_t{0});
            const Buffer zeros = Buffer::copy_of(Bytes(random_.between(1, kBlockSize / 4)));
            vfs_.write(caller_, opened->handle, 0, zeros, close, client::Append::yes);
        };
        vfs_.open(caller_, all_.numbers_, 1 | client::OpenMode::kAppend, then("open", append));
    }

    void hold(uint64_t which, LockType type) {
        book_.holds(caller_.pid, life_, which, held_[which] = type);
    }

    void change_lock(uint64_t which) {
        const bool holds = std::ranges::max(held_) != LockType::none;
        const bool whole = all_.way_ == Way::flock || random_.chance(1, 3);
        // The next open file has the same owner as the one before.
        const Lock lock{
            .owner = static_cast<uint64_t>(caller_.pid) << (all_.way_ == Way::fcntl ? 0 : 32),
            .type = static_cast<LockType>(std::min<uint64_t>(random_.between(!holds, 3), 2)),
            .from = whole ? 0 : which,
            .to = whole ? kNumbers - 1 : which,
            .flock = all_.way_ == Way::flock,
            .pid = caller_.pid};
        const auto before = held_;
        for (uint64_t at = lock.from; at <= lock.to; ++at)
            hold(at,
                 lock.flock && held_[at] < lock.type ? LockType::none
                                                     : std::min(held_[at], lock.type));
        client::Caller caller = caller_;
        caller.op = vfs_.new_op();
        if (random_.chance(1, 3))
            loop_.after(static_cast<Nanos>(random_.below(30 * kMillisecond)),
                        [this, op = caller.op] { vfs_.interrupt(op); });
        const uint64_t locks_lost = book_.life_of(life_.client).locks_lost;
        const auto granted = then("lock", [=, this](const auto&) {
            if (!holds) life_.locks_lost = locks_lost;
            for (uint64_t at = lock.from; at <= lock.to; ++at) hold(at, lock.type);
            go_on();
        });
        vfs_.lock(caller,
                  locks_->handle,
                  lock,
                  random_.chance(1, 4) ? LockWish::once : LockWish::wait,
                  [=, this](const Result<Lock>& told) {
                      if (told.code() != Errc::again && told.code() != Errc::intr &&
                          told.code() != Errc::deadlk)
                          return granted(told);
                      for (uint64_t at = 0; at < kNumbers && !lock.flock; ++at)
                          hold(at, before[at]);
                      go_on();
                  });
    }

    void use_number(uint64_t which) {
        const uint64_t offset = which * kBlockSize;
        const bool stores = held_[which] == LockType::write && numbers_->writes;
        if (random_.below(4) < all_.mapped_) {
            return kernel_.touch(
                *numbers_, offset, [=, this, end = then("fault", [this](const auto& number) {
                                                 stored(*number);
                                             })](Kernel::Page* page) {
                    // The limit in POSIX.md: an old mapping reaches pages that others here
                    // have read anew.
                    if (page == nullptr || opened_in_ != book_.life_of(life_.client))
                        return end(Result<uint64_t>(Errc::io));
                    book_.found(life_, which, page->value);
                    if (stores) page->value = book_.store(life_, which);
                    if (stores) page->dirty = numbers_->handle;
                    end(Result<uint64_t>(stores ? page->value : 0));
                });
        }
        kernel_.read(*numbers_, offset, then("read", [=, this](const Result<uint64_t>& found) {
            book_.found(life_, which, *found);
            if (!stores) return go_on();
            const uint64_t number = book_.store(life_, which);
            kernel_.write(caller_, *numbers_, offset, number, then("write", [=, this](const auto&) {
                              stored(number);
                          }));
        }));
    }

    void stored(uint64_t number) {
        if (number == 0 || random_.chance(3, 4)) return go_on();
        const auto synced = then("fsync", [=, this](const auto&) {
            book_.synced(number);
            go_on();
        });
        kernel_.fsync(*numbers_, [=, this, before = late_errors()](const Status& status) {
            const bool is_late = !status.is_ok() && late_errors() != before;
            is_late&& life_ == book_.life_of(life_.client) ? go_on() : synced(status);
        });
    }

    uint64_t late_errors() const { return excused_late_errors(all_.cluster_, vfs_.status()); }

    Lockers& all_;
    LockBook& book_;
    Kernel& kernel_;
    Loop& loop_;
    client::Vfs& vfs_;
    Prng random_;
    client::Caller caller_;
    LockBook::Life life_, opened_in_;  // when it opened its first file, and its last
    std::optional<Kernel::File> locks_, numbers_;
    std::array<LockType, kNumbers> held_ = {};  // for sure
};

struct Lockers::Host {
    Host(Process& client, Prng random) : start(client.starts), kernel(client, random) {}
    const uint64_t start;
    Kernel kernel;
    std::list<Program> programs;
};

Lockers::Lockers(Cluster& cluster, uint64_t seed)
    : cluster_(cluster),
      random_(Prng(seed).fork("lockers")),
      book_(cluster),
      way_(static_cast<Way>(random_.below(3))),
      one_file_(random_.chance(1, 2)),
      reopens_(random_.chance(1, 2)),
      mapped_(random_.below(5)) {}

Lockers::~Lockers() = default;

void Lockers::tick() {
    for (size_t i = 0; i < kClients; ++i) {
        Process& client = cluster_.client(i);
        if (hosts_[i] && (!client.loop || hosts_[i]->start != client.starts)) hosts_[i].reset();
        if (hosts_[i] || !client.loop || !client.started) continue;
        hosts_[i] = std::make_unique<Host>(client, Prng(random_.next()));
        for (int k = 0; k < 2; ++k) hosts_[i]->programs.emplace_back(*this, i, hosts_[i]->kernel);
    }
    book_.tick(locks_);
    check_pages();
}

// Two kernels have a page dirty only while one that was away has not swept yet.
void Lockers::check_pages() {
    size_t dirty = 0;
    for (size_t i = 0; i < kClients; ++i) {
        if (!hosts_[i] || !cluster_.client(i).vfs->status().lease_valid) continue;
        dirty += std::ranges::any_of(hosts_[i]->kernel.pages(),
                                     [](const auto& one) { return one.second.dirty != 0; });
    }
    if (dirty > 1 && book_.life_of(0).losses + book_.life_of(1).losses == 0)
        cluster_.fail("I13: two kernels have dirty pages of one file");
}

std::string Lockers::unfinished() const {
    std::string text;
    for (size_t i = 0; i < kClients; ++i) {
        if (!hosts_[i]) continue;
        for (const Program& one : hosts_[i]->programs) {
            if (one.doing) text += fmt::format("a program of client {}: {}; ", i + 1, one.doing);
        }
    }
    return text;
}

}  // namespace lumeofs::sim
