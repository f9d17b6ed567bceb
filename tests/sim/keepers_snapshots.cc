// SPDX-License-Identifier: Apache-2.0
// The Diarist and the Snapshotter of keepers.h.
#include <sys/stat.h>

#include <deque>

#include "common/base/checksum.h"
#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

using client::Attr;
using client::Opened;

constexpr size_t kSnapshotsAtOnce = 4;
constexpr size_t kInodesRead = 60;
constexpr uint64_t kBytesRead = 64 * 1024;  // of each file

std::string diary_of(size_t client) { return fmt::format("diary{}", client); }

class Diarist : public Keeper {
public:
    Diarist(Cluster& cluster, size_t client, Prng random, Kept& kept)
        : Keeper(cluster, client, random, kept, "diarist") {
        forget_round();
    }

private:
    void forget_round() {
        diary_.answered = 0;
        diary_.doubt.clear();
        ++diary_.rounds;
    }

    void round() override {
        forget_round();
        for (client::HandleId& file : files_) close(file);
        const auto open_both = [this] {
            open_or_create(home_, "a", [this](const Opened& a) {
                files_[0] = a.handle;
                open_or_create(home_, "b", [this](const Opened& b) {
                    files_[1] = b.handle;
                    diary_.moves += diary_.moves % 2;
                    hear_of_lost_names();
                });
            });
        };
        make_directory(kRootInode, "away", [=, this](InodeId away) {
            away_ = away;
            make_directory(kRootInode, "diaries", [=, this](InodeId all) {
                make_directory(all, diary_of(client_), [=, this](InodeId home) {
                    home_ = home;
                    open_both();
                });
            });
        });
    }

    // The next fsync of each file says so, once, also in a later round.
    void hear_of_lost_names() {
        const uint64_t lost = vfs_.status().changes_lost;
        if (lost == names_lost_) return write_both();
        const auto both = [=, this](const Status&) {
            names_lost_ = lost;
            write_both();
        };
        const auto first = [=, this](const Status&) {
            vfs_.fsync({}, files_[1], false, then("fsync", both, Errc::io));
        };
        vfs_.fsync({}, files_[0], false, then("fsync", first, Errc::io));
    }

    void write_both() {
        Bytes page(size_, 1);
        put_le(page.data(), ++diary_.begun);
        const Buffer data = Buffer::copy_of(View(page));
        const auto second = [this](const auto&) {
            diary_.answered = diary_.begun;
            soon(random_.chance(1, 10) ? 2 * kSecond : 10 * kMillisecond, [this] { go_on(); });
        };
        const auto first = [=, this](const auto&) {
            soon(5 * kMillisecond,
                 [=, this] { vfs_.write({}, files_[1], 0, data, then("write", second)); });
        };
        vfs_.write({}, files_[0], 0, data, then("write", first));
    }

    void go_on() {
        if (finishing_ || !is_sound() || random_.chance(1, 6)) return sync();
        if (!random_.chance(1, 4)) return write_both();
        const bool away = diary_.moves % 2 == 1;
        const std::string out = diary_of(client_);
        if (!away) ++diary_.moves;
        const auto moved = then("rename", [=, this](const Status&) {
            if (away) ++diary_.moves;
            write_both();
        });
        away ? vfs_.rename({}, away_, out, home_, "b", 0, moved)
             : vfs_.rename({}, home_, "b", away_, out, 0, moved);
    }

    void sync() {
        const auto both = [this, doubt = diary_.doubt](const Status&) {
            if (!doubt.empty()) return fail(doubt);
            finishing_ || !is_sound() ? begin() : write_both();
        };
        vfs_.fsync({}, files_[0], false, then("fsync", [=, this](const Status&) {
                       vfs_.fsync({}, files_[1], false, then("fsync", both));
                   }));
    }

    Kept::Diary& diary_ = kept_.diaries[client_];
    const size_t size_ = client_ == 1 && random_.chance(1, 3) ? 100 : 6'000;
    InodeId home_, away_;
    uint64_t names_lost_ = 0;
    std::array<client::HandleId, 2> files_ = {};
};

class Snapshotter : public Keeper {
public:
    Snapshotter(Cluster& cluster, size_t client, Prng random, Kept& kept)
        : Keeper(cluster, client, random, kept, "snapshotter") {}

private:
    using SnapshotPtr = std::shared_ptr<Kept::Snapshot>;
    using Diaries = std::array<Kept::Diary, kClients>;
    struct Reading {
        SnapshotPtr snapshot;
        std::deque<Attr> left;
        std::string text;
        size_t inodes = 0;
    };

    void rest() {
        soon(6 * kSecond, [this] { begin(); });
    }

    void round() override {
        if (kept_.last_removed.empty()) return choose();
        const auto checked = [this, path = kept_.last_removed](const Result<Attr>& top) {
            top ? cluster_.fail("N21: the removed snapshot " + path + " is found") : choose();
        };
        find(kept_.last_removed, then("find", checked, Errc::noent));
    }

    void choose() {
        auto& all = kept_.snapshots;
        if (all.empty() || (all.size() < kSnapshotsAtOnce && random_.chance(1, 2)))
            return make_directory(kRootInode, "diaries", [this](InodeId) { take(); });
        const SnapshotPtr one = all[random_.below(all.size())];
        one->owner == client_ && (one->going || random_.chance(1, 2)) ? remove(one) : read(one);
    }

    void take() {
        const bool of_root = random_.chance(1, 2);
        const std::string dir = of_root ? ".snap" : "diaries/.snap";
        const std::string name = std::to_string(random_.next());
        const auto found = [=, this](const Result<Attr>& snapshots) {
            const auto taken = [=, this, before = kept_.diaries](const auto&) {
                const auto one =
                    std::make_shared<Kept::Snapshot>(Kept::Snapshot{dir + "/" + name, client_});
                judge(one, one->path + (of_root ? "/diaries/" : "/"), before, kept_.diaries, 0);
            };
            vfs_.mkdir({}, snapshots->ino, name, 0755, then("take", taken));
        };
        find(dir, then("find", found));
    }

    // 0: the file is absent, empty or without its data.
    void read_number(const std::string& path, const std::function<void(uint64_t)>& next) {
        const auto found = [=, this](const Result<Attr>& file) {
            if (!file || file->size == 0 || is_pending(*file)) return next(0);
            read_file(file->ino, {0, 8}, then("read", [=](const Result<Bytes>& bytes) {
                          next(get_le<uint64_t>(bytes->data()));
                      }));
        };
        find(path, then("find", found, Errc::noent));
    }

    void judge(const SnapshotPtr& one,
               const std::string& diaries,
               const Diaries& before,
               const Diaries& after,
               size_t of) {
        if (of == kClients) {
            kept_.snapshots.push_back(one);
            return read(one);
        }
        const auto both = [=, this](uint64_t a, uint64_t b) {
            const Kept::Diary &was = before[of], &is = after[of];
            const std::string found =
                fmt::format("I18: snapshot {} has {} and {} of diary {}, between {} and {}",
                            one->path,
                            a,
                            b,
                            of,
                            was.answered,
                            is.begun);
            if (std::max(a, b) > is.begun) return cluster_.fail(found);
            const bool may_lack_b = was.moves != is.moves || was.moves % 2 == 1;
            const bool one_moment =
                a >= was.answered && ((b == 0 && may_lack_b) || (a - b <= 1 && b >= was.answered));
            Kept::Diary& now = kept_.diaries[of];
            if (!one_moment && was.answered != 0 && now.rounds == was.rounds) now.doubt = found;
            judge(one, diaries, before, after, of + 1);
        };
        const std::string diary = diaries + diary_of(of);
        soon(kSecond, [=, this] {
            read_number(diary + "/a", [=, this](uint64_t a) {
                read_number(diary + "/b", [=](uint64_t b) { both(a, b); });
            });
        });
    }

    // For answers about a snapshot that its owner may be removing.
    template <typename Next>
    auto unless_gone(const SnapshotPtr& one, const char* what, Next next) {
        return [=, this, checked = then(what, next)](const auto& result) {
            const bool gone = result.code() == Errc::stale || result.code() == Errc::noent;
            gone && one->going ? rest() : checked(result);
        };
    }

    void read(const SnapshotPtr& one) {
        find(one->path, unless_gone(one, "find", [=, this](const Result<Attr>& top) {
                 read_next(std::make_shared<Reading>(Reading{one, {*top}, {}}));
             }));
    }

    void read_next(const std::shared_ptr<Reading>& all) {
        const SnapshotPtr one = all->snapshot;
        if (all->left.empty() || ++all->inodes > kInodesRead) {
            if (one->seen.empty()) one->seen = all->text;
            if (one->seen == all->text) return rest();
            const auto alike = std::ranges::mismatch(one->seen, all->text).in1 - one->seen.begin();
            const auto from = static_cast<size_t>(std::max<ptrdiff_t>(alike - 100, 0));
            return cluster_.fail(fmt::format("I18: snapshot {} was {} and is {}",
                                             one->path,
                                             one->seen.substr(from, 200),
                                             all->text.substr(from, 200)));
        }
        const Attr attr = all->left.front();
        all->left.pop_front();
        all->text += fmt::format("{:o} {} {} {} {}; ",
                                 attr.mode,
                                 attr.nlink,
                                 attr.size,
                                 attr.atime.bits(),
                                 attr.ctime_ns);
        const auto listed = [=, this](const Result<client::DirPage>& page) {
            for (const client::DirEntry& entry : page->entries) {
                all->text += entry.name + " ";
                if (entry.attr) all->left.push_back(*entry.attr);
            }
            read_next(all);
        };
        if (S_ISDIR(attr.mode)) return list(attr.ino, unless_gone(one, "list", listed));
        if (!S_ISREG(attr.mode)) return loop_.post([=, this] { read_next(all); });
        if (is_pending(attr)) return open_pending(all, attr.ino);
        const auto summed = [=, this](const Result<Bytes>& bytes) {
            all->text += fmt::format("{:x} ", checksum_seeded(*bytes, 0));
            read_next(all);
        };
        const uint64_t offset =
            attr.version % 2 == 0 ? 0 : attr.size - std::min(attr.size, kBytesRead);
        read_file(attr.ino, {offset, kBytesRead}, unless_gone(one, "read", summed));
    }

    void open_pending(const std::shared_ptr<Reading>& all, InodeId ino) {
        all->text += "pending ";
        const auto opened = unless_gone(all->snapshot, "open", [=, this](const auto&) {
            cluster_.fail("a file without its data opens in snapshot " + all->snapshot->path);
        });
        vfs_.open({}, ino, 0, [=, this](const Result<Opened>& file) {
            file.code() == Errc::io ? read_next(all) : opened(file);
        });
    }

    void remove(const SnapshotPtr& one) {
        one->going = true;
        const size_t slash = one->path.rfind('/');
        const auto removed = [=, this](const Status&) {
            std::erase(kept_.snapshots, one);
            kept_.last_removed = one->path;
            rest();
        };
        // An earlier start of this client may have removed it.
        find(
            one->path.substr(0, slash), then("find", [=, this](const Result<Attr>& dir) {
                vfs_.rmdir(
                    {}, dir->ino, one->path.substr(slash + 1), then("remove", removed, Errc::rofs));
            }));
    }
};

}  // namespace

std::unique_ptr<Program> make_diarist(Cluster& cluster, size_t client, Prng random, Kept& kept) {
    return std::make_unique<Diarist>(cluster, client, random, kept);
}

std::unique_ptr<Program> make_snapshotter(Cluster& cluster,
                                          size_t client,
                                          Prng random,
                                          Kept& kept) {
    return std::make_unique<Snapshotter>(cluster, client, random, kept);
}

}  // namespace lumeofs::sim
