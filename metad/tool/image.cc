// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/image.h"

#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "common/base/text.h"
#include "common/base/words.h"
#include "common/env/page_cache.h"
#include "common/env/real_loop.h"
#include "metad/consensus/identity.h"
#include "metad/consensus/log_store.h"
#include "metad/namespace/sqlite/copy_witness.h"
#include "metad/raft/membership.h"

namespace lumeofs::metad::tool {
namespace {

using backup::Kind;
using backup::Stored;

constexpr const char* kDatabase = "/state/metad.db";
constexpr uint64_t kWalBytesMax = uint64_t{64} << 20;

Result<Image> empty_image(FileSystem& fs, const std::string& origin, const std::string& scratch) {
    Image image{{}, {}, origin};
    LFS_ASSIGN(image.scratch, Scratch::make(scratch));
    LFS_TRY(fs.make_dirs(image.scratch->dir() + "/state"));
    return image;
}

Status open_copy(FileSystem& fs, Image* image) {
    StateMachineOptions options;
    options.path = image->scratch->dir() + kDatabase;
    options.files = &fs;
    options.check_pages = true;
    auto opened = StateMachine::open(options);
    if (!opened) return opened.status().with_context("the database of " + image->origin);
    image->state = std::move(*opened);
    return {};
}

Status replay(Image* image, View command) {
    StateMachine& state = *image->state;
    LFS_TRY(state.apply(LogIndex{state.applied().value + 1}, {command}));
    ++image->replayed;
    return state.bytes_since_checkpoint() < kWalBytesMax ? Status()
                                                         : state.checkpoint_now().status();
}

// Nothing for an entry without a command.
std::optional<wire::CommandT> decoded(View command) {
    if (command.empty()) return std::nullopt;
    auto known = wire::decode<wire::Command>(Bytes(command.begin(), command.end()));  // aligned
    return known ? std::optional(std::move(*known)) : std::nullopt;
}

Status each_command(FileSystem& fs,
                    const Stored& log,
                    const std::function<Status(uint64_t index, View command)>& take) {
    uint64_t index = log.head.from.index;
    const auto split = [&](View piece) -> Status {
        LFS_ASSIGN(const std::vector<View> commands, backup::commands_in(piece));
        for (const View command : commands) LFS_TRY(take(++index, command));
        return {};
    };
    LFS_TRY(backup::read_through(fs, log.path, split));
    if (index == log.head.at.index) return {};
    return Status(Errc::corrupt, log.path + " has entries that do not match its header");
}

// Reads all of it, so nothing of a damaged one is replayed.
Result<bool> goes_on_from(FileSystem& fs, const Stored& log, const StateMachine& state) {
    Reign last{log.head.from.reign, log.head.from.last_command};
    LFS_TRY(each_command(fs, log, [&](uint64_t index, View bytes) {
        if (const auto command = index <= state.applied().value ? decoded(bytes) : std::nullopt)
            last = {command->reign != 0 ? command->reign : last.id, index};
        return Status();
    }));
    return last.id == state.reign().id && last.last_command == state.reign().last_command;
}

// The index of the command whose stamp is nearest to `until`, and not later. After a step of the
// clock that need not precede the first later stamp. Only stamps are the leader's; `taken_at` is
// of the writer's clock.
uint64_t last_index_until(FileSystem& fs,
                          const std::vector<Stored>& logs,
                          const backup::Position& start,
                          Nanos until) {
    if (until == kUntilEnd) return UINT64_MAX;
    std::pair nearest(start.time, start.index);
    const auto consider = [&](Nanos time, uint64_t index) {
        if (time <= until) nearest = std::max(nearest, {time, index});
    };
    for (const Stored& log : logs) {
        const Nanos from = log.head.from.time, to = log.head.at.time;
        consider(to, log.head.at.index);
        if (from <= to && (to <= until || from > until)) continue;
        const Status read = each_command(fs, log, [&](uint64_t index, View bytes) {
            if (const auto command = decoded(bytes)) consider(command->now_ns, index);
            return Status();
        });
        ignore(read, "the replay reports it");
    }
    return nearest.second;
}

// True: it has a command after the entry `last`.
Result<bool> replay_log(FileSystem& fs, const Stored& log, uint64_t last, Image* image) {
    bool is_behind = false;
    LFS_TRY(each_command(fs, log, [&](uint64_t index, View bytes) {
        if (is_behind || index <= image->state->applied().value) return Status();
        is_behind = index > last && decoded(bytes);
        return is_behind ? Status() : replay(image, bytes);
    }));
    image->as_of = log.head.taken_at;
    image->term = std::max(image->term, log.head.term);
    return is_behind;
}

std::string name_in(const std::string& path) { return path.substr(path.rfind('/') + 1); }

Status replay_logs(FileSystem& fs, const backup::Head& full, Nanos until, Image* image) {
    LFS_ASSIGN(const auto files, backup::list_folder(fs, parent_dir(image->origin)));
    std::string last = backup::file_name(full), obstacle;
    std::vector<Stored> logs = files;
    std::erase_if(logs, [&full](const Stored& one) {
        const backup::Head& head = one.head;
        return !one.trouble.is_ok() || head.kind != Kind::log || head.cluster() != full.cluster() ||
               head.generation != full.generation || head.at.index <= full.at.index;
    });
    const uint64_t wanted = last_index_until(fs, logs, full.at, until);
    for (const Stored& log : logs) {
        const backup::Head& head = log.head;
        const uint64_t applied = image->state->applied().value;
        if (head.at.index <= applied) continue;
        const Result<bool> fits =
            head.from.index <= applied ? goes_on_from(fs, log, *image->state) : Result(false);
        if (fits && *fits) {
            LFS_ASSIGN(const bool is_behind, replay_log(fs, log, wanted, image));
            if (is_behind) {
                image->as_of = until;
                return {};
            }
            last = backup::file_name(head);
            obstacle.clear();  // another metad's log has bridged it
        } else if (obstacle.empty()) {
            obstacle = fits ? log.path + " does not continue from there" : fits.status().text();
        }
    }
    for (const Stored& one : files) {
        if (!one.trouble.is_ok() && name_in(one.path) > last) obstacle = one.trouble.text();
    }
    // The writer's clock may have been ahead.
    if (until != kUntilEnd && image->state->applied().value < wanted)
        image->as_of = std::min({image->as_of, image->state->last_now_ns(), until - 1});
    if (image->as_of >= until) image->as_of = until;
    if (image->as_of == until || (until == kUntilEnd && obstacle.empty())) return {};
    return Status(Errc::nodata,
                  fmt::format("the backups reach up to {0}{1}. Give --until {0}{2}",
                              date_text(image->as_of),
                              obstacle.empty() ? "" : " only: " + obstacle,
                              obstacle.empty() ? ", or --until end" : ""));
}

// The oldest first; at least one.
Result<std::vector<Stored>> fulls_before(FileSystem& fs, const std::string& dir, Nanos until) {
    LFS_ASSIGN(const auto files, backup::list_folder(fs, dir));
    std::vector<Stored> fulls;
    for (const Stored& one : files) {
        if (!one.trouble.is_ok() || one.head.kind != Kind::full || one.head.at.time > until)
            continue;
        if (!fulls.empty() && fulls.back().head.cluster() != one.head.cluster())
            return Status(Errc::inval, dir + " has backups of several clusters: name a file");
        fulls.push_back(one);
    }
    if (until != kUntilEnd)
        std::ranges::stable_sort(fulls, {}, [](const Stored& one) { return one.head.at.time; });
    if (!fulls.empty()) return fulls;
    return Status(Errc::noent,
                  fmt::format("{0} has no full backup{1}: see lumeofs backup list {0}",
                              shell_word(dir),
                              until == kUntilEnd ? "" : " from before " + date_text(until)));
}

Status unpack(FileSystem& fs, const std::string& path, const std::string& database) {
    LFS_ASSIGN(const auto out, fs.open(database, {.create = true, .exclusive = true}));
    uint64_t written = 0;
    LFS_TRY(backup::read_through(fs, path, [&](View piece) {
        return out->write_at(std::exchange(written, written + piece.size()), piece);
    }));
    return out->sync();
}

Status copy_database(FileSystem& fs, const std::string& from, const std::string& to) {
    for (const char* suffix : {"", "-wal", CopyWitness::kSuffix}) {
        std::error_code error;
        drop_page_cache(from + suffix);
        std::filesystem::copy_file(from + suffix, to + suffix, error);
        if (error == std::errc::no_such_file_or_directory && *suffix != '\0') continue;
        if (error) return Status(Errc::io, "cannot copy " + from + suffix + ": " + error.message());
        LFS_ASSIGN(const auto copy, fs.open(to + suffix, {}));
        LFS_TRY(copy->sync());
    }
    return {};
}

Status replay_raft_log(consensus::LogStore& log, Image* image) {
    raft::Membership members = log.floor().membership;
    image->term = log.floor().term;
    for (LogIndex done = log.floor().index; done < log.last();) {
        LFS_ASSIGN(const auto entries,
                   log.load_entries(LogIndex{done.value + 1}, log.last(), kMaxBytesPerAppend));
        for (const raft::Entry& entry : entries) {
            const View bytes = entry.payload ? View(*entry.payload) : View();
            if (entry.kind == raft::EntryKind::membership) {
                LFS_ASSIGN(members, raft::decode_membership(bytes));
            }
            if (entry.index > image->state->applied())
                LFS_TRY(replay(image, entry.kind == raft::EntryKind::command ? bytes : View()));
            image->term = entry.term;
            done = entry.index;
        }
    }
    for (const raft::Member& one : members.members)
        (one.id == image->member.id ? image->member : image->others.emplace_back()) = one;
    return {};
}

void learn(Credentials* known, const wire::CredentialT& key) {
    const auto [row, is_new] = known->try_emplace(key.id, key);
    const auto rank = [](const auto& one) { return std::pair(one.revoked_ns != 0, one.version); };
    if (!is_new && rank(key) > rank(row->second)) row->second = key;
}

Status learn_from_log(FileSystem& fs, const Stored& log, LaterKeys* known) {
    return each_command(fs, log, [known](uint64_t, View bytes) {
        const auto command = decoded(bytes);
        if (command) known->learn(records_saved_by(command->op));
        const auto* change = command ? command->op.AsApplyCredentials() : nullptr;
        for (size_t i = 0; change && i < change->rows.size(); ++i) {
            if (const auto key = wire::decode<wire::Credential>(change->rows[i]->bytes))
                learn(&known->rows, *key);
        }
        return Status();
    });
}

// An older full backup stands in for a damaged one, if the logs lead as far. Else people decide.
Result<Image> image_of_folder(FileSystem& fs,
                              const std::string& dir,
                              Nanos until,
                              const std::string& scratch) {
    LFS_ASSIGN(std::vector<Stored> fulls, fulls_before(fs, dir, until));
    const Stored newest = fulls.back();
    Result<Image> image = image_of_backup(fs, newest.path, until, scratch);
    if (image && until == kUntilEnd) {
        // A later time with an earlier entry: a wrong clock, unless all metads were rolled back.
        const Stored& latest =
            *std::ranges::max_element(fulls, {}, [](const auto& one) { return one.head.at.time; });
        const backup::Position& at = latest.head.at;
        if (at.time > newest.head.at.time && latest.head.generation == newest.head.generation &&
            !image->state->has_applied({at.reign, at.last_command}))
            return image_of_backup(fs, latest.path, until, scratch);
    }
    if (image.code() != Errc::corrupt) return image;
    const std::string damage(image.status().text());
    for (fulls.pop_back(); !fulls.empty() && image.code() == Errc::corrupt; fulls.pop_back())
        image = image_of_backup(fs, fulls.back().path, until, scratch);
    if (!image) {
        return Status(
            Errc::corrupt,
            fmt::format(
                "{}. No other backup can replace it{}",
                damage,
                image.code() == Errc::corrupt ? "" : ": " + std::string(image.status().text())));
    }
    if (!image->state->has_applied({newest.head.at.reign, newest.head.at.last_command})) {
        return Status(Errc::corrupt,
                      fmt::format("{}. The backups before it reach up to {} only. To take that "
                                  "state, name {} and give --until end",
                                  damage,
                                  date_text(image->as_of),
                                  image->origin));
    }
    fmt::print(stderr, "{}. Using {} and the logs instead\n", damage, image->origin);
    return image;
}

}  // namespace

Nanos wall_time() { return RealLoop().wall_now(); }

Result<std::unique_ptr<Scratch>> Scratch::make(const std::string& prefix) {
    std::string path = prefix + "XXXXXX";
    if (mkdtemp(path.data()) == nullptr)
        return Status(Errc::io, fmt::format("cannot create {}: {}", path, std::strerror(errno)));
    auto scratch = std::make_unique<Scratch>();
    scratch->dir_ = path;
    return scratch;
}

Scratch::~Scratch() {
    std::error_code ignored;
    std::filesystem::remove_all(dir_, ignored);
}

Status Image::command(wire::CommandOpUnion op, Nanos now, uint64_t reign) {
    wire::CommandT command;
    command.now_ns = now;
    command.reign = reign;
    command.op = std::move(op);
    const Bytes bytes = wire::encode<wire::Command>(command);
    LFS_ASSIGN(const auto replies, state->apply(LogIndex{state->applied().value + 1}, {bytes}));
    LFS_ASSIGN(const auto reply, wire::decode<wire::MetaReply>(replies[0]));
    if (reply.errc == 0) return {};
    return Status(Errc::conflict, "the metadata refuses a change: " + errc_text(Errc{reply.errc}));
}

Result<Image> image_of_backup(FileSystem& fs,
                              const std::string& path,
                              std::optional<Nanos> until,
                              const std::string& scratch) {
    if (fs.list(path)) return image_of_folder(fs, path, until.value_or(kUntilEnd), scratch);
    const Stored full = backup::look_at(fs, path);
    LFS_TRY(full.trouble);
    if (full.head.kind != Kind::full)
        return Status(Errc::inval,
                      path + " is a log backup: specify its directory or a full backup");
    if (until && full.head.at.time > *until) {
        return Status(
            Errc::inval,
            fmt::format("{} is from {}, which is later: specify an older backup or the directory",
                        path,
                        date_text(full.head.at.time)));
    }
    LFS_ASSIGN(Image image, empty_image(fs, full.path, scratch));
    LFS_TRY(unpack(fs, full.path, image.scratch->dir() + kDatabase));
    LFS_TRY(open_copy(fs, &image));
    if (image.state->applied().value != full.head.at.index || !image.state->is_bootstrapped())
        return Status(Errc::corrupt, full.path + " has a database that does not match its header");
    image.term = full.head.term;
    image.as_of = full.head.taken_at;
    if (until) LFS_TRY(replay_logs(fs, full.head, *until, &image));
    return image;
}

Result<Image> image_of_data_dir(FileSystem& fs,
                                const std::string& dir,
                                const std::string& scratch) {
    LFS_ASSIGN(const auto identity, consensus::load_identity(fs, dir + "/raft/identity"));
    LFS_ASSIGN(const bool installs, fs.exists(dir + "/raft/install"));
    if (installs || !identity.ready)
        return Status(Errc::busy, dir + " is in the middle of a change: start its metad once");
    LFS_ASSIGN(Image image, empty_image(fs, dir, scratch));
    LFS_TRY(copy_database(fs, dir + kDatabase, image.scratch->dir() + kDatabase));
    LFS_TRY(open_copy(fs, &image));
    LFS_ASSIGN(const auto log,
               consensus::LogStore::open(fs, {dir + "/raft/log", identity.log_id}, 0));
    const LogIndex applied = image.state->applied();
    if (applied < log->floor().index || applied > log->last()) {
        return Status(
            Errc::corrupt,
            fmt::format("the database of {} is of entry {}, and its log goes from {} to {}",
                        dir,
                        applied.value,
                        log->floor().index.value,
                        log->last().value));
    }
    image.member.id = identity.node;
    LFS_TRY(replay_raft_log(*log, &image));
    if (!image.state->is_bootstrapped()) return Status(Errc::noent, dir + " has no metadata");
    image.as_of = image.state->last_now_ns();
    return image;
}

uint16_t LaterKeys::generation(record::KeyStage stage) const {
    return generations.contains(stage) ? generations.at(stage) : uint16_t{0};
}

void LaterKeys::raise(record::KeyStage stage, uint16_t number) {
    generations[stage] = std::max(generation(stage), number);
}

void LaterKeys::learn(const Records& records) {
    using record::KeyStage;
    for (const KeyStage stage : {KeyStage::newest, KeyStage::current, KeyStage::oldest}) {
        const auto stored = record::KeyGeneration::load(records, stage);
        raise(stage, stored ? stored->generation : uint16_t{1});
    }
    for (const record::FormerMetad& one : record::FormerMetad::load_all(records)) {
        uint16_t& held = former_metads[{one.node, one.host}];
        held = std::max(held, one.generation);
    }
}

LaterKeys later_keys(FileSystem& fs,
                     const Image& image,
                     const std::string& data_dir,
                     const std::string& scratch) {
    const ClusterRow cluster = image.state->cluster();
    const Credentials had = image.state->credentials();
    LaterKeys later{had, image.as_of};
    later.learn(image.state->records());
    const auto learn_all = [&](const Result<Image>& other) {
        if (!other || other->state->cluster().cluster_id_low != cluster.cluster_id_low) return;
        // Metads that were started on empty disks have founded a cluster of the same id.
        const auto is_known = [&other](const auto& one) {
            const wire::CredentialT* theirs = other->state->credential(one.first);
            return theirs && theirs->made_ns == one.second.made_ns;
        };
        if (!had.empty() && std::ranges::none_of(had, is_known)) return;
        for (const auto& [id, key] : other->state->credentials()) learn(&later.rows, key);
        later.learn(other->state->records());
        later.as_of = std::max(later.as_of, other->as_of);
    };
    const auto files = backup::list_folder(fs, parent_dir(image.origin));
    const std::pair<uint32_t, uint64_t> restored(cluster.generation, image.state->applied().value);
    // From the newest file back to a full one, which has all that was before it.
    for (size_t i = files ? files->size() : 0; i-- > 0;) {
        const Stored& one = (*files)[i];
        if (one.head.cluster_low != cluster.cluster_id_low) continue;
        if (std::pair(one.head.generation, one.head.at.index) <= restored) break;
        if (one.head.kind == Kind::full) {
            const Result<Image> newest = image_of_backup(fs, one.path, {}, scratch);
            learn_all(newest);
            if (newest) break;
        } else if (learn_from_log(fs, one, &later).is_ok()) {
            later.as_of = std::max(later.as_of, one.head.taken_at);
        }
    }
    if (!data_dir.empty()) learn_all(image_of_data_dir(fs, data_dir, scratch));
    for (const auto& [id, old] : had) {
        const wire::CredentialT& now = later.rows[id];
        if (now.version == old.version && now.revoked_ns == old.revoked_ns) later.rows.erase(id);
    }
    return later;
}

}  // namespace lumeofs::metad::tool
