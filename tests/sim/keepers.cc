// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/keepers.h"

#include "client/coherence/quotas.h"
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/support/world/mount_mode.h"

namespace lumeofs::sim {
namespace {

using client::Attr;
using client::Opened;

constexpr uint64_t kQuotaStrides = 25, kQuotaInodes = 7;
constexpr uint64_t kStride = uint64_t{16} << 20;  // a byte at the end of each
constexpr Nanos kTrashTime = 6 * kSecond;         // more than any two clocks differ

// Each client has a directory below the quota, and one beside it from which files are moved in.
// With `of_group` the quota is a group's, and a file is given to that group before it moves.
// One file reserves space before it grows, one gets its length first, and one is unlinked first.
class Filler : public Keeper {
public:
    Filler(Cluster& cluster, size_t client, Prng random, Kept& kept, bool of_group)
        : Keeper(cluster, client, random, kept, "filler"), of_group_(of_group) {}

private:
    static constexpr metad::Owner kGroup{metad::Owner::Kind::group, 7'000};
    client::Caller member() const {
        return of_group_ ? client::Caller{.uid = 7'001, .gid = kGroup.id} : client::Caller();
    }

    void round() override {
        close(file_);
        if (!inside_) return set_up();
        const std::string name = std::to_string(random_.below(5));
        const auto next = [this](const auto&) { soon(2 * kSecond, [this] { begin(); }); };
        switch (random_.below(5)) {
            case 0: return vfs_.unlink({}, inside_, name, then("unlink", next, Errc::noent));
            case 1: return move_in(name);
            default: break;
        }
        const auto opened = [=, this](const Result<Opened>& file) {
            if (!file) return next(file);
            file_ = file->handle;
            const auto fill = [this, size = file->attr.size](const auto&) {
                grow(size, random_.between(1, 30));
            };
            if (name == "4") return vfs_.unlink({}, inside_, name, then("unlink", fill));
            if (name == "2") {
                client::SetAttrs longer;
                longer.size = file->attr.size + 10 * kStride;
                return vfs_.setattr(
                    {}, file->attr.ino, file_, longer, then("truncate", fill, Errc::dquot));
            }
            if (name != "3") return fill(Status());
            vfs_.fallocate({},
                           file_,
                           client::kFallocateKeepSize,
                           file->attr.size + 2 * kStride,
                           1,
                           then("fallocate", fill, Errc::dquot));
        };
        const auto done = then("create", opened, Errc::dquot);
        create_or_touch(cluster_, client_, {inside_, name}, kReadWrite, done, member());
    }

    void set_up() {
        if (cluster_.leader() == nullptr) return soon(kSecond, [this] { begin(); });
        kept_.quota_bytes = kQuotaStrides * kBlockSize;
        const auto make_own = [this](InodeId dir) {
            kept_.quota = of_group_ ? kGroup.account() : dir;
            make_directory(dir, std::to_string(client_), [this](InodeId inside) {
                make_directory(
                    kRootInode, fmt::format("beside{}", client_), [=, this](InodeId outside) {
                        inside_ = inside, outside_ = outside;
                        begin();
                    });
            });
        };
        // Both directories are there before the other client can fill it.
        make_directory(kRootInode, "limited", [=, this](InodeId dir) {
            make_directory(dir, std::to_string(1 - client_), [=, this](InodeId) {
                const InodeId at = of_group_ ? kRootInode : dir;
                const std::string prefix = of_group_
                                               ? fmt::format("lumeofs.quota.group.{}.", kGroup.id)
                                               : "lumeofs.quota.";
                set_rule(at, prefix + "bytes", std::to_string(kept_.quota_bytes), [=, this] {
                    set_rule(at, prefix + "inodes", std::to_string(kQuotaInodes), [=] {
                        make_own(dir);
                    });
                });
            });
        });
    }

    // With a byte that is not committed, and it stays open.
    void move_in(const std::string& name) {
        const auto moved = [this](const Status& status) {
            status.is_ok() ? grow(kStride, random_.between(1, 30))
                           : soon(kSecond, [this] { begin(); });
        };
        const auto move = [=, this](const auto& before) {
            if (!before) return moved(before.status());
            vfs_.rename({}, outside_, "new", inside_, name, 0, then("rename", moved, Errc::dquot));
        };
        open_or_create(outside_, "new", [=, this](const Opened& file) {
            file_ = file.handle;
            const auto written = [=, this](const Result<uint64_t>& bytes) {
                if (!bytes || !of_group_) return move(bytes);
                client::SetAttrs chgrp;
                chgrp.gid = kGroup.id;
                vfs_.setattr(member(), file.attr.ino, 0, chgrp, then("chgrp", move, Errc::dquot));
            };
            // An earlier round may have ended between the chgrp and the rename.
            const Errc allowed = file.attr.gid == kGroup.id ? Errc::dquot : Errc::ok;
            vfs_.write({}, file_, kStride - 1, one_byte(), then("write", written, allowed));
        });
    }

    // Bytes that were taken are never refused later.
    void grow(uint64_t size, uint64_t steps) {
        const auto synced = [this](const Status&) { soon(2 * kSecond, [this] { begin(); }); };
        if (steps == 0) return vfs_.fsync({}, file_, false, then("fsync", synced));
        const auto written = [=, this](const Result<uint64_t>& bytes) {
            soon(2 * kMillisecond, [=, this] { grow(size + kStride, bytes ? steps - 1 : 0); });
        };
        vfs_.write({}, file_, size + kStride - 1, one_byte(), then("write", written, Errc::dquot));
    }
    static Buffer one_byte() { return Buffer::copy_of(as_view("x")); }

    const bool of_group_;
    InodeId inside_, outside_;
    client::HandleId file_ = 0;
};

// It makes some files, and removes the first while they are young, if the format keeps those.
// In a brief run it removes them all while they are young, because the faults end before they age.
class Trasher : public Keeper {
public:
    Trasher(Cluster& cluster, size_t client, Prng random, Kept& kept, bool is_brief)
        : Keeper(cluster, client, random, kept, "trasher"),
          young_files_(is_brief ? kFiles : 2),
          pause_max_(2 * (is_brief ? kSecond : kTrashTime)) {}

private:
    static constexpr int kFiles = 7;
    bool has_more_to_do() const override { return next_ < kFiles && ++last_rounds_ < 100; }

    void round() override {
        close(file_);
        if (made_ < kFiles) return make_file();
        const bool may_be_young = next_ < young_files_;
        if (next_ == kFiles || (!may_be_young && loop_.now() < old_from_))
            return soon(4 * kSecond, [this] { begin(); });
        const std::string name = std::to_string(next_++);
        const auto found = [=, this](const Result<Attr>& attr) {
            if (random_.chance(2, 3)) return remove(name, attr->ino);
            vfs_.open({}, attr->ino, 0, then("open", [=, this](const Result<Opened>& opened) {
                          file_ = opened->handle;
                          remove(name, opened->attr.ino);
                      }));
        };
        vfs_.lookup({}, dir_, name, then("lookup", found));
    }

    void make_file() {
        const auto synced = [this](const Status&) {
            ++made_;
            old_from_ = loop_.now() + kMinute + 5 * kSecond;
            begin();
        };
        const auto fill = [=, this](const Opened& file) {
            file_ = file.handle;
            const auto written = [=, this](const auto&) {
                vfs_.fsync({}, file_, false, then("fsync", synced));
            };
            vfs_.write({}, file_, 0, Buffer::copy_of(View(text_)), then("write", written));
        };
        make_directory(kRootInode, home_, [=, this](InodeId dir) {
            dir_ = dir;
            set_rule(dir, kTrashName, span_text(kTrashTime), [=, this] {
                open_or_create(dir, std::to_string(made_), fill);
            });
        });
    }

    void remove(const std::string& name, InodeId ino) {
        // The clocks of two leaders may differ, so only an entry that is missing at once is wrong.
        const auto removed = [=, this, began = loop_.now()](const Status&) {
            soon(random_.chance(1, 2) ? kMillisecond : pause_max_,
                 [=, this] { file_ != 0 ? read_open() : restore(name, ino, began); });
        };
        vfs_.unlink({}, dir_, name, then("unlink", removed));
    }

    void read_open() {
        const auto read = [this](Result<client::ReadData> data) {
            data->join();
            std::ranges::equal(data->parts.at(0).view(), text_) ? begin()
                                                                : fail("an open file has changed");
        };
        vfs_.read({}, file_, 0, text_.size(), then("read", read));
    }

    void restore(const std::string& name, InodeId ino, Nanos began) {
        const auto back = [=, this](const Status& status) {
            const bool too_soon =
                loop_.now() - began < kSecond / 2 && (cluster_.excuses & kWrongClock) == 0;
            if (!status.is_ok()) return too_soon ? fail("it is not in the trash") : begin();
            const auto read = [this](const Result<Bytes>& bytes) {
                *bytes == text_ ? begin() : fail("a restored file has changed");
            };
            soon(pause_max_, [=, this] { read_file(ino, {0, text_.size()}, then("read", read)); });
        };
        const auto listed = [=, this](const Result<client::DirPage>& hours) {
            if (hours->entries.back().name == "..") return back(Status(Errc::noent));
            const auto move = [=, this](const Result<Attr>& hour) {
                if (!hour) return back(hour.status());
                const std::string entry = ino.to_string() + "." + name;
                vfs_.rename(
                    {}, hour->ino, entry, dir_, name, 0, then("restore", back, Errc::noent));
            };
            find(".lumeofs/trash/" + hours->entries.back().name, then("find", move, Errc::noent));
        };
        find(".lumeofs/trash", then("find", [=, this](const Result<Attr>& trash) {
                 list(trash->ino, then("list", listed));
             }));
    }

    const int young_files_;
    const Nanos pause_max_;
    const std::string home_ = fmt::format("bin{}", random_.next());
    const Bytes text_ =
        Bytes(random_.chance(1, 2) ? 100 : 9'000, static_cast<uint8_t>(1 + client_));
    InodeId dir_;
    client::HandleId file_ = 0;
    int made_ = 0, next_ = 0;
    mutable int last_rounds_ = 0;
    Nanos old_from_ = 0;
};

}  // namespace

// --- common steps

Keeper::Keeper(Cluster& cluster, size_t client, Prng random, Kept& kept, const char* kind)
    : Program(cluster, client, random), kept_(kept) {
    name_ = fmt::format("{} of client {}", kind, client + 1);
}

void Keeper::make_directory(InodeId parent, const std::string& name, const AtDirectory& next) {
    const auto made = [=, this](const auto&) {
        vfs_.lookup({.check = true}, parent, name, then("lookup", [=](const Result<Attr>& dir) {
                        next(dir->ino);
                    }));
    };
    vfs_.mkdir({.check = true}, parent, name, 0755, then("mkdir", made, Errc::exist));
}

// Each client asks the leader about it, which ends the other's privacy.
void Keeper::share_directory(const std::string& name, const AtDirectory& next) {
    make_directory(kRootInode, name, [=, this](InodeId dir) {
        const auto asked = [=, this](const auto&) {
            kept_.visitors[dir].insert(client_);
            if (kept_.visitors[dir].size() == kClients) return next(dir);
            soon(300 * kMillisecond, [this] { begin(); });
        };
        vfs_.lookup({.check = true}, dir, "none", then("lookup", asked, Errc::noent));
    });
}

void Keeper::set_rule(InodeId dir,
                      std::string_view name,
                      std::string_view value,
                      const Task& next) {
    vfs_.setxattr(
        {}, dir, std::string(name), as_view(value), 0, then("setxattr", [=](const Status&) {
            next();
        }));
}

void Keeper::open_or_create(InodeId dir,
                            const std::string& name,
                            const std::function<void(Opened)>& next) {
    const auto opened = then("create", [=](const Result<Opened>& file) { next(*file); });
    create_or_touch(cluster_, client_, {dir, name}, kReadWrite, opened);
}

void Keeper::find(const std::string& path, client::Done<Attr> done) {
    vfs_.resolve_path({}, kRootInode, path, false, std::move(done));
}

void Keeper::read_file(InodeId ino, client::DataRange range, const client::Done<Bytes>& done) {
    vfs_.open({}, ino, 0, [=, this](const Result<Opened>& file) {
        if (!file) return done(file.status());
        vfs_.read({},
                  file->handle,
                  range.offset,
                  range.length,
                  [=, this](const Result<client::ReadData>& data) {
                      vfs_.release(file->handle, [](const Status&) {});
                      if (!data) return done(data.status());
                      Bytes bytes;
                      for (const Buffer& part : data->parts)
                          bytes.insert(bytes.end(), part.view().begin(), part.view().end());
                      done(std::move(bytes));
                  });
    });
}

void Keeper::list(InodeId dir, const client::Done<client::DirPage>& done) {
    vfs_.opendir({}, dir, [=, this](const Result<client::HandleId>& handle) {
        vfs_.readdirplus({}, *handle, 0, 16 * 1024, done);
        vfs_.releasedir(*handle);
    });
}

void Keeper::close(client::HandleId& handle) {
    if (handle != 0) vfs_.release(std::exchange(handle, 0), [](const Status&) {});
}

// --- all of them

void Keepers::tick() {
    for (size_t i = 0; i < hosts_.size(); ++i) {
        const Process& process = cluster_.client(i);
        Host& host = hosts_[i];
        if (!process.loop || process.starts != host.start) host.programs.clear();
        if (host.programs.empty() && process.loop && process.started) {
            host.start = process.starts;
            start_programs(i);
        }
        for (const auto& program : host.programs) {
            if (finishing_) program->finish();
        }
    }
    watch_quota();
    watch_loans(cluster_, kept_.loans);
    kept_.deploys.forget_lapsed(cluster_);
}

void Keepers::start_programs(size_t client) {
    const auto add = [&](bool wanted, auto make, auto& book) {
        if (wanted)
            hosts_[client].programs.push_back(make(cluster_, client, Prng(random_.next()), book));
    };
    if (client < kClients) {
        add(shared_.snapshots, make_diarist, kept_);
        add(shared_.snapshots, make_snapshotter, kept_);
        const auto depositor = [this](auto&&... all) { return make_depositor(all..., shared_); };
        add(bool(shared_.isolate_client), depositor, kept_);
        const auto filler = [this](auto&&... all) {
            return std::make_unique<Filler>(all..., shared_.owner_quotas);
        };
        add(shared_.quotas, filler, kept_);
        const auto borrower = [&](auto&&... all) { return make_borrower(all..., seed_ % 3 == 0); };
        add(shared_.quotas, borrower, kept_);
        const auto trasher = [this](auto&&... all) {
            return std::make_unique<Trasher>(all..., shared_.is_brief);
        };
        add(shared_.trash, trasher, kept_);
        add(shared_.launchers, make_launcher, kept_);
        add(shared_.uploaders, make_uploader, kept_);
        const client::Deferred mode = mount_mode(seed_, cluster_.client(client).id);
        for (const auto make : {make_claimer, make_publisher, make_overwriter})
            add(
                shared_.publishers,
                [&](auto&&... all) { return make(all..., shared_, mode); },
                kept_);
    }
    add(shared_.stripers, make_striper, stripes_);
    add(shared_.appenders, make_appender, kept_);
    add(shared_.pollers, make_spooler, spools_);
    add(shared_.pollers, make_poller, spools_);
    add(shared_.loaders, make_curator, data_sets_);
    add(shared_.loaders, make_loader, data_sets_);
}

void Keepers::watch_quota() {
    metad::MetadServer* leader = kept_.quota ? cluster_.leader() : nullptr;
    if (leader == nullptr) return;
    // No quota refuses a recovered copy, and it keeps its group.
    for (const char* name : {"lost+found-0", "lost+found-7001"}) {
        if (shared_.owner_quotas && leader->state().resolve(kRootInode, name)) return;
    }
    const metad::Sums used = leader->state().sums_below(kept_.quota);
    const uint64_t most =
        kept_.quota_bytes +
        (kClients - 1) * std::min(kept_.quota_bytes, client::Quotas::kUncommittedMax);
    if (used.inodes() > kQuotaInodes || used.stored() > most)
        cluster_.fail(fmt::format(
            "I22: {} inodes and {} bytes are below the quota", used.inodes(), used.stored()));
}

std::string Keepers::unfinished() const {
    std::string text;
    for (const Host& host : hosts_) {
        for (const auto& program : host.programs) {
            if (program->doing) text += fmt::format("a keeper: {}; ", program->doing);
        }
    }
    return text;
}

}  // namespace lumeofs::sim
