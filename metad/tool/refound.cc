// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/refound.h"

#include <netdb.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "common/base/release.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "common/env/host_lookup.h"
#include "common/env/legacy_data.h"
#include "common/wire/mirror.h"
#include "metad/consensus/storage.h"
#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/restore.h"

namespace lumeofs::metad::tool {
namespace {

// Follows the folder's name in the mark once all the old metadata is there.
constexpr std::string_view kMovedOut = " complete";

raft::Uuid new_uuid() { return {system_random(), system_random() | 1}; }

Status order_adoption(Image& image, const LaterKeys& keys) {
    const Nanos now = wall_time();
    const uint64_t reign = system_random() | 1;
    uint64_t generation = image.state->cluster().generation;
    const Records records = image.state->records();
    if (const auto outdated = record::OutdatedMetadata::load(records))
        generation = std::max(generation, outdated->generation);
    if (const auto adoption = record::Adoption::load(records))
        generation = std::max(generation, adoption->generation);
    if (++generation >> kGenerationBits != 0)
        return Status(Errc::conflict, "all 64 generations of this cluster are used up");
    const auto apply = [&](const RecordChange& change) {
        return image.command(change.command(), now, reign);
    };
    const Nanos last = image.state->last_now_ns();
    // As a leader would (metad/service/format_raise.h): the following records need that format.
    if (const uint32_t oldest = own_release().oldest_format; image.state->format().number < oldest)
        LFS_TRY(image.command(record::Format{oldest}.save().command(), last, reign));
    if (image.state->format().has(Feature::clock_corrections)) {
        LFS_TRY(apply(record::TrashTime{last - record::ClockOffset::load(records).offset}.save()));
    } else if (const auto trash_time = trash_time_before_step(records, last, now)) {
        LFS_TRY(apply(*trash_time));
    }
    LFS_TRY(apply(record::Adoption{generation}.save()));
    LFS_TRY(apply(record::RestorePoint{image.as_of}.save()));
    for (const raft::Member& one : image.lost) LFS_TRY(apply(record::RetiredMetad{one.id}.save()));
    LaterKeys restored;
    restored.learn(records);
    for (const auto& [stage, number] : keys.generations) {
        if (number > restored.generation(stage))
            LFS_TRY(apply(record::KeyGeneration{stage, number}.save()));
    }
    for (const auto& [metad, number] : keys.former_metads) {
        if (number > restored.former_metads[metad])
            LFS_TRY(apply(record::FormerMetad{metad.first, metad.second, number}.save()));
    }
    for (auto [id, key] : keys.rows) {
        const wire::CredentialT* old = image.state->credential(id);
        key.version = (old ? old->version : 0) + 1;
        wire::ApplyCredentialsT change;
        change.rows.push_back(std::make_unique<wire::EncodedCredentialT>());
        change.rows[0]->bytes = wire::encode<wire::Credential>(key);
        wire::CommandOpUnion op;
        op.Set(std::move(change));
        LFS_TRY(image.command(std::move(op), now, reign));
    }
    return image.state->checkpoint_now().status();
}

// An empty log that begins behind the state.
Status write_raft(FileSystem& fs, const Image& image) {
    const std::string dir = image.scratch->dir() + "/raft";
    const raft::Uuid disk = new_uuid();
    raft::SnapshotDescriptor floor{image.state->applied(), Term{image.term.value + 1}, {}};
    auto& members = floor.membership.members;
    members.push_back({image.member.id, raft::MemberRole::voter, image.member.address, disk});
    for (const raft::Member& other : image.others)
        members.push_back({other.id, raft::MemberRole::learner, other.address, new_uuid()});
    std::ranges::sort(members, {}, &raft::Member::id);
    const consensus::Identity own{
        disk, image.member.id, disk, system_random(), {1, system_random()}, {}, true};
    LFS_TRY(fs.make_dirs(dir + "/log"));
    LFS_ASSIGN(const auto log, consensus::LogStore::create(fs, {dir + "/log", own.log_id}, floor));
    LFS_ASSIGN(const auto vote,
               consensus::HardStateStore::create(fs, dir + "/hard_state", own.log_id));
    LFS_TRY(vote->save({floor.term, {}}, log->synced_batch()));
    return consensus::save_identity(fs, dir + "/identity", own);
}

enum class Found { running, stopped, no_answer };

Found look_at(const std::string& host, const std::string& port) {
    addrinfo wanted{};
    wanted.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    if (getaddrinfo(bare_host(host).c_str(), port.c_str(), &wanted, &found) != 0)
        return Found::no_answer;
    const int line = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const timeval patience{2, 0};
    setsockopt(line, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    const bool answers = connect(line, found->ai_addr, found->ai_addrlen) == 0;
    const bool refuses = !answers && errno == ECONNREFUSED;
    close(line);
    freeaddrinfo(found);
    return answers ? Found::running : refuses ? Found::stopped : Found::no_answer;
}

// The metad may listen on only some addresses of its name.
Found look_for_metad(const std::string& address) {
    const Result<Hosts> hosts = look_up_host(host_of(address));
    Found found = Found::no_answer;
    for (const std::string& host : hosts ? *hosts : Hosts()) {
        const Found there = look_at(host, port_of(address));
        if (there == Found::running) return there;
        if (there == Found::stopped) found = there;
    }
    return found;
}

}  // namespace

Status check_stopped(const std::vector<raft::Member>& metads, bool lost) {
    for (const raft::Member& one : metads) {
        const Found found = look_for_metad(one.address);
        if (found == Found::no_answer && !lost) {
            return Status(Errc::busy,
                          fmt::format("the host of {} ({}) does not respond, so that metad may "
                                      "still be running: all its changes since the backup would be "
                                      "lost. Stop it. If that host is permanently lost, add --lost",
                                      metad_name(one.id),
                                      one.address));
        }
        if (found != Found::running) continue;
        return Status(Errc::busy,
                      fmt::format("{} is running at {}: stop all metads first",
                                  one.id ? metad_name(one.id) : "a metad",
                                  one.address));
    }
    return {};
}

Result<std::unique_ptr<HeldDataDir>> HeldDataDir::take(FileSystem& fs, const std::string& dir) {
    LFS_TRY(refuse_legacy_data(fs, {dir}));
    std::unique_ptr<HeldDataDir> held(new HeldDataDir(fs, dir));
    struct stat owner {};
    if (stat(dir.c_str(), &owner) == 0 || stat(parent_dir(dir).c_str(), &owner) == 0) {
        held->uid_ = owner.st_uid;
        held->gid_ = owner.st_gid;
    }
    LFS_ASSIGN(held->lock_, consensus::lock_data_dir(fs, dir));
    LFS_ASSIGN(const std::vector<std::string> names, fs.list(dir));
    for (const std::string& name : names) {  // of a run that was killed
        std::error_code ignored;
        if (name.starts_with("scratch-")) std::filesystem::remove_all(dir + "/" + name, ignored);
    }
    LFS_TRY(held->undo_exchange());
    return held;
}

void HeldDataDir::hand_over(const std::string& path) const {
    if (geteuid() == 0 && uid_ != 0 && lchown(path.c_str(), uid_, gid_) != 0)
        std::perror(path.c_str());
}

HeldDataDir::~HeldDataDir() {
    if (geteuid() != 0 || uid_ == 0 || !lock_) return;
    hand_over(dir_);
    for (const char* part : {"/raft", "/state", "/volumes"}) {
        std::error_code error;
        if (!std::filesystem::is_directory(std::filesystem::symlink_status(dir_ + part, error)))
            continue;
        hand_over(dir_ + part);
        for (std::filesystem::recursive_directory_iterator at(dir_ + part, error), end; at != end;
             at.increment(error)) {
            hand_over(at->path());
        }
    }
}

Result<std::unique_ptr<HeldDataDir>> HeldDataDir::volume(uint32_t group) {
    return take(fs_, consensus::dir_of_group(dir_, group));
}

Result<std::string> HeldDataDir::set_aside() { return exchange(""); }

Result<std::string> HeldDataDir::refound(Image image, const LaterKeys& keys) {
    LFS_TRY(order_adoption(image, keys));
    LFS_TRY(write_raft(fs_, image));
    image.state.reset();
    LFS_TRY(fs_.sync_dir(image.scratch->dir() + "/state"));
    return exchange(image.scratch->dir());
}

// The folder `raft` stays, with the lock in it.
Status HeldDataDir::move(const std::string& from, const std::string& to) {
    LFS_ASSIGN(std::vector<std::string> names, fs_.list(from + "/raft"));
    std::erase(names, "lock");
    for (std::string& name : names) name.insert(0, "raft/");
    names.insert(names.end(), {"state", "audit.log"});
    for (const std::string& name : names) {
        const Status moved = fs_.rename(from + "/" + name, to + "/" + name);
        if (moved.code() != Errc::noent) LFS_TRY(moved);
    }
    for (const std::string& dir : {to + "/raft", to, from + "/raft", from})
        LFS_TRY(fs_.sync_dir(dir));
    return {};
}

// It may be interrupted and repeated. An empty mark stays: there is nothing to put back.
Status HeldDataDir::undo_exchange() {
    const std::string mark = dir_ + "/restoring";
    const Result<Bytes> bytes = read_file(fs_, mark, kMaxPathBytes);
    if (bytes.code() == Errc::noent) return {};
    LFS_TRY(bytes);
    const std::string text(as_text(*bytes)), name = text.substr(0, text.find(' '));
    if (!name.starts_with("before-restore") || name.find('/') != std::string::npos) return {};
    const std::string aside = dir_ + "/" + name;
    if (!fs_.list(aside + "/raft")) return {};
    if (text.ends_with(kMovedOut)) {
        LFS_ASSIGN(const auto unfinished, Scratch::make(scratch()));
        LFS_TRY(fs_.make_dirs(unfinished->dir() + "/raft"));
        LFS_TRY(move(dir_, unfinished->dir()));
        LFS_TRY(replace_file(fs_, mark, as_view(name)));
    }
    LFS_TRY(move(aside, dir_));
    LFS_TRY(fs_.remove(mark));
    LFS_TRY(fs_.sync_dir(dir_));
    for (const std::string& empty : {aside + "/raft", aside}) rmdir(empty.c_str());
    fmt::print(stderr, "an interrupted command was undone: {} has its previous metadata\n", dir_);
    return {};
}

Result<std::string> HeldDataDir::exchange(const std::string& fresh) {
    const std::string mark = dir_ + "/restoring";
    LFS_ASSIGN(const bool is_mixed, fs_.exists(mark));
    LFS_ASSIGN(const std::vector<std::string> of_raft, fs_.list(dir_ + "/raft"));
    LFS_ASSIGN(const bool has_state, fs_.exists(dir_ + "/state"));
    std::string aside;
    if (has_state || of_raft.size() > 1) {  // more than the lock
        aside = dir_ + "/before-restore";
        for (int number = 2; fs_.list(aside).is_ok(); ++number)
            aside = fmt::format("{}/before-restore-{}", dir_, number);
        LFS_TRY(fs_.make_dirs(aside + "/raft"));
    }
    const std::string name = aside.empty() || is_mixed ? "" : aside.substr(dir_.size() + 1);
    LFS_TRY(replace_file(fs_, mark, as_view(name)));
    if (!aside.empty()) LFS_TRY(move(dir_, aside));
    LFS_TRY(replace_file(fs_, mark, as_view(name + std::string(kMovedOut))));
    if (!fresh.empty()) LFS_TRY(move(fresh, dir_));
    LFS_TRY(fs_.remove(mark));
    LFS_TRY(fs_.sync_dir(dir_));
    return aside;
}

void tell_of_mirror(const Image& image) {
    if (image.state->mirror().role != wire::MirrorRole::serving) return;
    fmt::print(
        "this volume is mirrored, and the other site may have newer data: it starts read-only. See "
        "`lumeofs mirror status` and MIRROR.md before `lumeofs synceronly off`\n");
}

}  // namespace lumeofs::metad::tool
