// SPDX-License-Identifier: Apache-2.0
// The actors' private files: operations, and the comparison with the model after a loss.
#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "client/mount.h"
#include "common/base/inode_flags.h"
#include "common/base/log.h"
#include "metad/namespace/records/sessions.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/sim/workload.h"

namespace lumeofs::sim {
namespace {

// Empty files from before this time may have a writer that the leader does not know; 0: none.
Nanos latest_dormancy(Cluster& cluster) {
    metad::MetadServer* server = cluster.leader();
    metad::Leader* leader = server != nullptr ? server->service().leader() : nullptr;
    if (leader == nullptr || leader->clients.leases.expects_strangers()) return INT64_MAX;
    // A missing client may have returned while a refusal was on its way.
    if (leader->loop.now() - leader->since < kSessionTimeout + 10 * kSecond) return INT64_MAX;
    Nanos latest = 0;
    for (const auto& dormant : metad::record::DormantSession::load_all(leader->records()))
        latest = std::max(latest, dormant.since);
    for (const auto& note : metad::record::WriterNote::load_all(leader->records()))
        latest = std::max(latest, note.since);
    return latest;
}

constexpr uint64_t kPrivateMax = uint64_t{3} << 20;
const char* const kNames[] = {"a", "b", "c", "d", "e"};

}  // namespace

std::optional<std::string> Actor::any_file() {
    std::vector<std::string> files;
    for (const auto& [name, file] : names_) {
        if (file) files.push_back(name);
    }
    if (files.empty()) return std::nullopt;
    return files[random_.below(files.size())];
}

// Without zeros, which stand for holes.
Bytes Actor::random_bytes(size_t size) {
    Bytes bytes(size);
    uint64_t word = random_.next();
    for (size_t at = 0; at < size; at += sizeof word) {
        word = word * 0x9E3779B97F4A7C15ULL + 0x632BE59BD9B4E019ULL;
        const uint64_t odd = word | 0x0101010101010101ULL;
        std::memcpy(bytes.data() + at, &odd, std::min(sizeof odd, size - at));
    }
    return bytes;
}

Bytes Actor::flat(const client::ReadData& data) {
    Bytes bytes;
    bytes.reserve(data.size);
    for (const Buffer& part : data.parts) {
        bytes.insert(bytes.end(), part.data(), part.data() + part.size());
    }
    return bytes;
}

void Actor::close(client::HandleId handle, Step then) {
    auto release = [this, handle, then = std::move(then)] { vfs().release(handle, want_ok(then)); };
    if (random_.chance(4, 5)) return vfs().flush({}, handle, want_ok(release));
    release();
}

void Actor::settle_names() {
    unsynced_.push_back(std::exchange(names_, *doubt_));
    doubt_.reset();
}

void Actor::create_file() {
    begin("create");
    const std::string name = kNames[random_.below(std::size(kNames))];
    const bool exists = names_.contains(name);
    auto file = std::make_shared<PrivateFile>();
    if (!exists) {
        doubt_ = names_;
        (*doubt_)[name] = file;
    }
    auto opened = [this, exists, name, file](const client::Opened& open) {
        if (exists) return cluster_.fail(state() + ": created " + name + " although it exists");
        file->ino = open.attr.ino;
        settle_names();
        close(open.handle, [this] { done(); });
    };
    auto there = [this, exists, name] {
        if (!exists) {
            return cluster_.fail(state() + ": " + name + " exists although it was not made");
        }
        done();
    };
    vfs().create({},
                 home_,
                 name,
                 0644,
                 kReadWrite | client::OpenMode::kExclusive,
                 want<client::Opened>(opened, {Errc::exist}, there));
}

void Actor::write_file(const std::string& name) {
    begin("write");
    FilePtr file = names_[name];
    const bool append = random_.chance(1, 4) && (shift_ == 0 || file->size() > 0);
    const uint64_t offset =
        append ? file->size() : random_.below(std::min(kPrivateMax, file->size() + 20'000));
    uint64_t size = random_.between(1, random_.chance(1, 3) ? 5'000 : 70'000);
    if (random_.chance(1, 12)) size = random_.between(1, 1'500'000);
    if (offset + size > kPrivateMax) return done();
    const Buffer bytes = Buffer::copy_of(View(random_bytes(size)));
    const bool sync = random_.chance(1, 3);
    LFS_LOG(debug, "{} bytes at {} of {}{}", size, offset, name, append ? ", its end" : "");
    vfs().lookup(
        {}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
            vfs().open({},
                       attr.ino,
                       kReadWrite | (append ? client::OpenMode::kAppend : 0),
                       want<client::Opened>([=, this](const client::Opened& open) {
                           append ? file->append(bytes.view()) : file->write(offset, bytes.view());
                           vfs().write(
                               {},
                               open.handle,
                               offset + shift_,
                               bytes,
                               want<uint64_t>([=, this](uint64_t wrote) {
                                   if (wrote != size) {
                                       return cluster_.fail(state() + ": a short write");
                                   }
                                   auto end = [=, this] { close(open.handle, [this] { done(); }); };
                                   if (!sync) return end();
                                   vfs().fsync(
                                       {}, open.handle, random_.chance(1, 2), want_ok([=, this] {
                                           if (epoch() == op_epoch_) {
                                               file->synced();
                                               unsynced_.clear();
                                           }
                                           end();
                                       }));
                               }));
                       }));
        }));
}

void Actor::read_file(const std::string& name) {
    begin("read");
    FilePtr file = names_[name];
    const uint64_t offset = random_.below(file->size() + 1);
    const uint64_t size = random_.between(1, random_.chance(1, 4) ? kPrivateMax : 130'000);
    vfs().lookup(
        {}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
            vfs().open(
                {}, attr.ino, 0, want<client::Opened>([=, this](const client::Opened& open) {
                    vfs().read(
                        {},
                        open.handle,
                        offset + shift_,
                        size,
                        want<client::ReadData>([=, this](const client::ReadData& data) {
                            const Bytes got = flat(data);
                            const size_t expected = std::min<size_t>(size, file->size() - offset);
                            if (epoch() == op_epoch_) {
                                if (got.size() != expected) {
                                    return cluster_.fail(
                                        fmt::format("{}: {} at {}: {} bytes, expected {} (size {})",
                                                    state(),
                                                    name,
                                                    offset,
                                                    got.size(),
                                                    expected,
                                                    file->size()));
                                }
                                if (std::string wrong = file->read(offset, got); !wrong.empty()) {
                                    return cluster_.fail(state() + ": " + name + ": " + wrong);
                                }
                            }
                            close(open.handle, [this] { done(); });
                        }));
                }));
        }));
}

void Actor::truncate_file(const std::string& name) {
    begin("truncate");
    FilePtr file = names_[name];
    client::SetAttrs attrs;
    attrs.size = random_.below(
        random_.chance(1, 4) ? 6'000 : std::min(kPrivateMax, file->size() + 90'000) + 1);
    LFS_LOG(debug, "{} to {} bytes", name, *attrs.size);
    vfs().lookup(
        {}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
            file->truncate(*attrs.size);
            client::SetAttrs shifted = attrs;
            *shifted.size += shift_;
            vfs().setattr(
                {}, attr.ino, 0, shifted, want<client::Attr>([=, this](const client::Attr& now) {
                    if (now.size != file->size() + shift_) {
                        return cluster_.fail(fmt::format(
                            "{}: size {} instead of {}", state(), now.size, file->size()));
                    }
                    if (epoch() == op_epoch_) file->truncated();
                    done();
                }));
        }));
}

void Actor::allocate_file(const std::string& name) {
    begin("fallocate");
    constexpr uint32_t kKeep = client::kFallocateKeepSize, kZero = client::kFallocateZeroRange;
    constexpr uint32_t kModes[] = {
        0, kKeep, kZero, kZero | kKeep, client::kFallocatePunchHole | kKeep};
    const uint32_t mode = kModes[aside_.below(std::size(kModes))];
    const FilePtr file = names_[name];
    const uint64_t offset = aside_.below(std::min(kPrivateMax, file->size() + 20'000));
    const uint64_t end = std::min(kPrivateMax, offset + aside_.between(1, 200'000));
    const auto opened = want<client::Opened>([=, this](const client::Opened& open) {
        const uint64_t from = mode > kKeep ? offset : file->size();
        const uint64_t to = (mode & kKeep) != 0 ? std::min(end, file->size()) : end;
        if (from < to) file->write(from, Bytes(to - from));
        vfs().fallocate({}, open.handle, mode, offset + shift_, end - offset, want_ok([=, this] {
                            close(open.handle, [this] { done(); });
                        }));
    });
    vfs().lookup({}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
                     vfs().open({}, attr.ino, kReadWrite, opened);
                 }));
}

void Actor::rename_name(const std::string& name) {
    begin("rename");
    const std::string to = kNames[random_.below(std::size(kNames))];
    auto target = names_.find(to);
    if (to == name || (target != names_.end() && !target->second)) return done();
    doubt_ = names_;
    (*doubt_)[to] = names_[name];
    doubt_->erase(name);
    const Step renamed = [this] {
        settle_names();
        done();
    };
    // R3 refuses only a marked file, or an empty one that a missing client may have been writing.
    const Step refused = [this, name, earlier = latest_dormancy(cluster_)] {
        doubt_.reset();
        vfs().parts().losses().accept(0);  // so that it can still be read
        const Nanos dormancy = std::max(earlier, latest_dormancy(cluster_));
        vfs().lookup(
            {.check = true}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
                const bool is_suspect = attr.size == 0 && attr.ctime_ns < dormancy;
                const uint32_t marks =
                    InodeFlags::kMayLackData | (epoch() > 0 ? InodeFlags::kLostData : 0);
                if ((attr.flags & marks) == 0 && !is_suspect)
                    cluster_.fail(state() + ": unexpected error: io");
                done();
            }));
    };
    // A file that was marked for lack of space refuses with that error, and `refused` is skipped.
    client::Losses& losses = vfs().parts().losses();
    const auto answered = [&losses,
                           before = losses.counts().late_errors,
                           next = want_ok(renamed, {Errc::io}, refused)](const Status& status) {
        if (status.code() == Errc::nospc && losses.counts().late_errors != before) losses.accept(0);
        next(status);
    };
    vfs().rename({}, home_, name, home_, to, 0, answered);
}

void Actor::unlink_name(const std::string& name) {
    begin("unlink");
    doubt_ = names_;
    doubt_->erase(name);
    vfs().unlink({}, home_, name, want_ok([this] {
                     settle_names();
                     done();
                 }));
}

void Actor::stat_name(const std::string& name) {
    begin("stat");
    FilePtr file = names_[name];
    vfs().lookup(
        {}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
            vfs().getattr(
                {}, attr.ino, 0, want<client::Attr>([=, this](const client::Attr& now) {
                    if (epoch() == op_epoch_ &&
                        now.size - std::min(now.size, shift_) != file->size()) {
                        return cluster_.fail(fmt::format("{}: {} has size {} instead of {}",
                                                         state(),
                                                         name,
                                                         now.size,
                                                         file->size()));
                    }
                    done();
                }));
        }));
}

void Actor::make_or_remove_directory() {
    begin("mkdir or rmdir");
    const std::string name = "dir";
    const bool exists = names_.contains(name);
    doubt_ = names_;
    if (exists) doubt_->erase(name);
    if (!exists) (*doubt_)[name] = nullptr;
    auto settled = [this] {
        settle_names();
        done();
    };
    if (exists) return vfs().rmdir({}, home_, name, want_ok(settled));
    vfs().mkdir(
        {}, home_, name, 0755, want<client::Attr>([settled](const client::Attr&) { settled(); }));
}

void Actor::list(std::function<void(client::DirPage)> then) {
    vfs().opendir({}, home_, want<client::HandleId>([=, this](client::HandleId handle) {
                      vfs().readdirplus(
                          {},
                          handle,
                          0,
                          64 * 1024,
                          want<client::DirPage>([=, this](const client::DirPage& page) {
                              vfs().releasedir(handle);
                              then(page);
                          }));
                  }));
}

void Actor::list_names() {
    begin("readdir");
    list([this](const client::DirPage& page) {
        std::string expected;
        for (const auto& name : names_) expected += name.first + " ";
        std::vector<std::string> sorted;
        if (epoch() == op_epoch_) {
            for (const client::DirEntry& entry : page.entries) {
                if (entry.name != "." && entry.name != "..") sorted.push_back(entry.name);
            }
            std::sort(sorted.begin(), sorted.end());
            std::string text;
            for (const std::string& name : sorted) text += name + " ";
            if (text != expected) {
                return cluster_.fail(state() + ": names " + text + "instead of " + expected);
            }
        }
        done();
    });
}

// --- after a lost session or a dead client

void Actor::recover() {
    begin("recovery");
    recovering_needed_ = false;
    list([this](const client::DirPage& page) { compare_names(page); });
}

void Actor::compare_names(const client::DirPage& page) {
    std::map<std::string, InodeId> found;
    for (const client::DirEntry& entry : page.entries) {
        if (entry.name != "." && entry.name != "..") found[entry.name] = entry.ino;
    }
    const auto is_found = [&found](const Names& names) {
        return std::ranges::equal(names, found, [](const auto& ours, const auto& theirs) {
            const InodeId ino = ours.second ? ours.second->ino : InodeId{};
            return ours.first == theirs.first && (!ino || ino == theirs.second);
        });
    };
    if (doubt_) settle_names();
    unsynced_.push_back(names_);
    const auto left = std::find_if(unsynced_.rbegin(), unsynced_.rend(), is_found);
    if (left == unsynced_.rend()) {
        std::string text = state() + ": after trouble the names are";
        for (const auto& [name, ino] : found) text += " " + name;
        text += ", which is no prefix of";
        for (const Names& names : unsynced_) {
            for (const auto& name : names) text += " " + name.first;
            text += ";";
        }
        return cluster_.fail(text);
    }
    names_ = *left;
    unsynced_.clear();
    std::vector<std::string> names;
    for (const auto& [name, file] : names_) {
        if (file) file->ino = found.at(name);
        names.push_back(name);
    }
    compare_file(names, 0);
}

void Actor::compare_file(const std::vector<std::string>& names, size_t at) {
    if (at == names.size()) return done();
    FilePtr file = names_[names[at]];
    if (!file) return compare_file(names, at + 1);
    read_whole(names[at], true, [=, this](const Bytes& found) {
        if (std::string wrong = file->settle(found, cluster_.world.now()); !wrong.empty()) {
            return cluster_.fail(state() + ": after trouble " + names[at] + ": " + wrong);
        }
        compare_file(names, at + 1);
    });
}

// As it is on the cluster: an operation that went on in a new session may have left something
// unwritten at this client, which would count as found and may still be lost.
void Actor::read_whole(const std::string& name, bool after_loss, std::function<void(Bytes)> then) {
    const auto opened = [=, this](const client::Opened& open) {
        const auto have = [=, this](const client::ReadData& data) {
            vfs().release(open.handle, want_ok([then, bytes = flat(data)] { then(bytes); }));
        };
        const auto read = [=, this] {
            vfs().read({}, open.handle, shift_, kPrivateMax + 1, want<client::ReadData>(have));
        };
        const auto again = [=, this] { vfs().fsync({}, open.handle, false, want_ok(read)); };
        if (!after_loss) return again();
        // The first fsync of a file that a lost change of names has touched tells of it.
        vfs().fsync({}, open.handle, false, want_ok(read, {Errc::io}, again));
    };
    vfs().lookup({}, home_, name, want<client::Attr>([=, this](const client::Attr& attr) {
                     const auto done = want<client::Opened>(opened);
                     after_loss ? open_or_touch(cluster_, client_, attr.ino, 0, done)
                                : vfs().open({}, attr.ino, 0, done);
                 }));
}

}  // namespace lumeofs::sim
