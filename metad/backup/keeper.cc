// SPDX-License-Identifier: Apache-2.0
#include "metad/backup/keeper.h"

#include "common/backup/target.h"
#include "common/base/cluster_id.h"
#include "common/base/cluster_time.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/restore.h"

namespace lumeofs::backup {
namespace {

constexpr Nanos kRestPerPiece = 20 * kMillisecond;  // at most 50 MB/s
constexpr Nanos kTryAgain = kMinute;
constexpr Nanos kConfirmEvery = kMinute;
constexpr Nanos kStreamPatience = 20 * kSecond;
constexpr Nanos kAfterLastJoin = kMinute;  // servers that join together cause one backup

Nanos last_chunkd_key_at(metad::StateMachine& cluster, Nanos now) {
    Nanos last = 0;
    for (const auto& [id, key] : cluster.credentials()) {
        if (key.role == static_cast<uint8_t>(Role::chunkd) && key.made_ns <= now)
            last = std::max(last, key.made_ns);
    }
    return last;
}

}  // namespace

Keeper::Keeper(const Metad& metad,
               FileSystem& fs,
               SideWork* side,
               std::shared_ptr<EncryptionGate> encryption)
    : loop_(metad.loop), metad_(metad), fs_(fs), side_(side), encryption_(std::move(encryption)) {
    read_schedule();
}

Json Keeper::status() const {
    return {{"state", job_ && job_->kind == Kind::full ? "running" : "idle"},
            {"file", last_ ? Json(last_->path) : Json()},
            {"taken_at", last_ ? Json(date_text(last_->head.taken_at)) : Json()},
            {"log_until_at", chain_ && copied() ? Json(date_text(chain_->taken_at)) : Json()},
            {"is_late",
             schedule_ && (has_looked_ || aside_ || !trouble_.empty()) && loop_.now() > late_from_},
            {"encryption",
             Json::unless_empty(schedule_ ? encryption_->last_result(schedule_->to) : "")},
            {"trouble", Json::unless_empty(trouble_)}};
}

std::vector<Stored> Keeper::full_backups() const {
    std::vector<Stored> all = listed_;
    if (last_ && std::ranges::count(all, last_->path, &Stored::path) == 0) all.push_back(*last_);
    return all;
}

void Keeper::note_listed(const std::vector<Stored>& files) {
    listed_.clear();
    for (const Stored& one : files) {
        if (one.trouble.is_ok() && one.head.kind == Kind::full && one.head.node == metad_.self)
            listed_.push_back(one);
    }
}

std::optional<LogIndex> Keeper::copied() const {
    if (!schedule_ || schedule_->log_every == 0) return std::nullopt;
    if (!has_looked_) return LogIndex{};  // the folder may need any entry
    return chain_ ? std::optional(LogIndex{chain_->at.index}) : std::nullopt;
}

// --- files on this host --------------------------------------------------------------------------

void Keeper::tick() {
    if (stream_ && loop_.now() - stream_->used_at > kStreamPatience) stream_.reset();
    if (job_ || aside_) return;
    metad::StateMachine& state = metad_.state;
    const uint64_t version = state.nodes_version() + metad_.cluster.nodes_version();
    if (std::exchange(version_, version) != version) read_schedule();
    const Nanos since_failure = loop_.now() - failed_at_;
    if (since_failure > kDay) trouble_.clear();  // of an order that nobody has repeated
    if (!schedule_ || is_outdated_ || (!trouble_.empty() && since_failure < kTryAgain)) return;
    const ConsensusStatus raft = metad_.raft.status();
    if (!raft.leader || raft.applied < raft.commit || !state.is_bootstrapped()) return;
    has_looked_ ? follow_schedule(raft) : look_into_folder();
}

void Keeper::read_schedule() {
    metad::StateMachine& state = metad_.state;
    is_outdated_ = state.is_outdated() || state.is_adopting() ||
                   metad::record::FirstSearch::exists(state.records());
    const auto before = std::exchange(schedule_, schedule_in(metad_.cluster.records()));
    if (schedule_ && metad_.group != 0) schedule_->to += fmt::format("/group-{}", metad_.group);
    const bool is_same = (before ? before->since : 0) == (schedule_ ? schedule_->since : 0);
    if (is_same && (!chain_ || chain_->generation == state.cluster().generation)) return;
    forget_folder();
    trouble_.clear();
}

// After a backup, or a new schedule, at this time. One in the future counts as now.
Nanos Keeper::late_from(Nanos wall) const {
    return loop_.now() + kLateAfter - std::max<Nanos>(loop_.wall_now() - wall, 0);
}

void Keeper::forget_folder() {
    has_looked_ = false;
    chain_.reset();
    scheduled_path_.clear();
    scheduled_at_ = 0;
    late_from_ = late_from(schedule_ ? schedule_->since : 0);
}

// A log is useless without the full backup before it.
void Keeper::confirm_folder(Task then) {
    confirmed_at_ = loop_.now();
    const auto find = [&fs = fs_, path = scheduled_path_]() -> Status {
        LFS_ASSIGN(const bool is_there, fs.exists(path));
        return is_there ? Status() : Status(Errc::noent);
    };
    aside(find, [this, then = std::move(then)](const Status& status) {
        if (status.is_ok()) return then();
        if (status.code() != Errc::noent) return end(status);
        LFS_LOG(warn, "the backup {} is gone: reading its directory again", scheduled_path_);
        forget_folder();
    });
}

void Keeper::follow_schedule(const ConsensusStatus& raft) {
    const auto rank = std::ranges::count_if(
        raft.members, [this](const auto& member) { return member.node < metad_.self; });
    const Nanos now = loop_.wall_now();
    const bool has_gap = schedule_->log_every != 0 && !can_go_on();
    // A restore learns from the backups which key generations it needs.
    const auto has_changed = [&](metad::record::KeyStage stage) {
        const auto key = metad::record::KeyGeneration::load(metad_.cluster.records(), stage);
        return key && key->since > scheduled_at_ && key->since <= now;
    };
    // Restored metadata refuses a chunkd whose key it does not know.
    const auto has_new_chunkd = [&] {
        const Nanos joined = last_chunkd_key_at(metad_.state, now);
        return joined > scheduled_at_ && joined + kAfterLastJoin <= now;
    };
    const bool has_new_key = metad_.group == 0 && schedule_->log_every == 0 &&
                             (has_changed(metad::record::KeyStage::current) ||
                              has_changed(metad::record::KeyStage::oldest) || has_new_chunkd());
    const bool is_from_future = scheduled_at_ - now > kClockErrorMax;
    if (has_gap || has_new_key || is_from_future ||
        scheduled_at_ < schedule_->last_due(now, static_cast<size_t>(rank)))
        return begin({Kind::full, schedule_->to, schedule_->retention});
    // Half a beat early rather than late.
    if (copied() && metad_.state.reign().last_command > chain_->at.index &&
        std::abs(now - chain_->taken_at) + kBeat / 2 >= schedule_->log_every) {
        confirm_folder([this] { begin({Kind::log, schedule_->to, schedule_->retention}); });
    } else if (loop_.now() - confirmed_at_ >= kConfirmEvery) {
        confirm_folder([] {});
    }
}

bool Keeper::can_go_on() const {
    return chain_ && chain_->at.index >= metad_.raft.log().floor().index.value;
}

// The logs go on past a full backup, so that the times just before it stay in reach.
void Keeper::note_scheduled(const Stored& file) {
    if (file.head.kind == Kind::log || !can_go_on()) chain_ = file.head;
    if (file.head.kind == Kind::log) return;
    last_ = file;
    scheduled_at_ = file.head.taken_at;
    scheduled_path_ = file.path;
    late_from_ = std::max(late_from_, late_from(scheduled_at_));
}

void Keeper::look_into_folder() {
    const auto files = std::make_shared<std::vector<Stored>>();
    const auto cluster = [row = metad_.state.cluster()] { return cluster_id_text(row); };
    const auto list =
        [&fs = fs_, dir = schedule_->to, gate = encryption_, cluster, files]() -> Status {
        LFS_TRY(check_target(dir, cluster, gate.get()));
        LFS_TRY(fs.make_dirs(dir));
        LFS_ASSIGN(*files, list_folder(fs, dir));
        return {};
    };
    aside(list, [this, files](const Status& status) {
        if (!status.is_ok()) return end(status);
        has_looked_ = true;
        note_listed(*files);
        metad::StateMachine& state = metad_.state;
        for (const Stored& one : *files) {
            const Head& head = one.head;
            if (!one.trouble.is_ok() || head.node != metad_.self ||
                head.generation != state.cluster().generation ||
                head.at.index > state.applied().value ||
                !state.has_applied({head.at.reign, head.at.last_command})) {
                continue;
            }
            note_scheduled(one);
        }
    });
}

Status Keeper::write_to(const std::string& dir) {
    if (job_ || aside_) return Status(Errc::busy, "this metad is writing a backup: try again");
    begin({Kind::full, dir, std::nullopt});
    return {};
}

// The target is checked each time: the cluster may have been mounted there since.
void Keeper::begin(Job job) {
    job_ = std::move(job);
    const auto cluster = [row = metad_.state.cluster()] { return cluster_id_text(row); };
    const auto check = [dir = job_->dir, gate = encryption_, cluster] {
        return check_target(dir, cluster, gate.get());
    };
    aside(check, [this](const Status& status) { status.is_ok() ? open_source() : end(status); });
}

void Keeper::open_source() {
    job_->file = std::make_shared<NewFile>(fs_, job_->dir);
    auto made = lifetime_.guard([this](Result<std::shared_ptr<Source>> source) {
        if (source.code() == Errc::busy && job_->retention) return job_.reset();  // the next tick
        if (!source) return end(source.status());
        job_->source = *source;
        write_piece();
    });
    if (job_->kind == Kind::log) return made(Source::log(metad_, chain_->at));
    Source::full(metad_, made);
}

void Keeper::write_piece() {
    Result<Bytes> bytes = job_->source->next();
    if (!bytes) return end(bytes.status());
    if (bytes->empty()) return finish();
    aside([file = job_->file, piece = std::move(*bytes)] { return file->append(piece); },
          [this](const Status& status) {
              if (!status.is_ok()) return end(status);
              // The pin may have outgrown the disk: the try after a failure takes no rest.
              const bool hurries = job_->kind == Kind::log || !trouble_.empty();
              loop_.after(hurries ? 0 : kRestPerPiece, [this] { write_piece(); });
          });
}

void Keeper::finish() {
    const auto stored = std::make_shared<std::optional<Stored>>();
    const auto files = std::make_shared<Result<std::vector<Stored>>>(Errc::noent);
    const auto work = [&fs = fs_, file = job_->file, retention = job_->retention, stored, files] {
        Result<Stored> done = file->finish();
        if (!done) return done.status();
        *stored = *done;
        if (!retention || done->head.kind != Kind::full) return Status();
        Status pruned = prune(fs, *done, *retention, true);
        *files = list_folder(fs, parent_dir(done->path));
        return pruned;
    };
    aside(work, [this, stored, files](const Status& status) {
        if (*files) note_listed(**files);
        if (*stored && job_->retention) note_scheduled(**stored);
        if (*stored && job_->kind == Kind::full) {
            last_ = *stored;
            LFS_LOG(info, "backup done: {} ({})", last_->path, size_text(last_->bytes));
        }
        end(status);
    });
}

void Keeper::end(const Status& status) {
    const std::string was = std::exchange(trouble_, status.is_ok() ? "" : status.to_string());
    if (!status.is_ok() && was != trouble_) LFS_LOG(error, "backup failed: {}", trouble_);
    failed_at_ = loop_.now();
    auto file = job_ ? std::move(job_->file) : nullptr;
    job_.reset();
    if (!file || status.is_ok()) return;
    aside([file] { return file->abandon(), Status(); }, [](const Status&) {});
}

void Keeper::aside(std::function<Status()> work, std::function<void(const Status&)> then) {
    if (side_ == nullptr) return then(work());
    const auto status = std::make_shared<Status>();
    aside_ = side_->start([work = std::move(work), status] { *status = work(); },
                          [this, then, status] {
                              const auto go_on = [then, status] { then(*status); };
                              aside_.reset();
                              go_on();
                          });
}

// --- the stream ----------------------------------------------------------------------------------

void Keeper::open_stream(std::function<void(Result<uint64_t>)> opened) {
    const auto is_busy = [this] { return stream_ && stream_->source; };
    const Status busy(Errc::busy, "another backup is being fetched from this metadata server");
    if (is_busy()) return opened(busy);
    auto made = lifetime_.guard([=, this](Result<std::shared_ptr<Source>> source) {
        if (!source || is_busy()) return opened(source ? busy : source.status());
        stream_ = Stream{static_cast<uint64_t>(loop_.wall_now()), *source, loop_.now()};
        opened(stream_->id);
    });
    Source::full(metad_, made);
}

Result<Bytes> Keeper::read_stream(uint64_t id, uint64_t piece) {
    if (!stream_ || stream_->id != id)
        return Status(Errc::noent, "this backup stream is unknown or has expired: start again");
    Stream& stream = *stream_;
    stream.used_at = loop_.now();
    if (stream.given != 0 && piece == stream.given - 1) return stream.last;
    if (piece != stream.given || !stream.source)
        return Status(Errc::inval,
                      fmt::format("piece must be {}, or the one before", stream.given));
    Result<Bytes> bytes = stream.source->next();
    if (!bytes) {
        stream_.reset();
        return bytes;
    }
    ++stream.given;
    if (bytes->empty()) stream.source.reset();
    return stream.last = std::move(*bytes);
}

}  // namespace lumeofs::backup
