// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/workload.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/log.h"
#include "tests/sim/program.h"

namespace lumeofs::sim {

namespace {

constexpr Nanos kOldSessionGone = 60 * kSecond;

}  // namespace

Actor::Actor(Cluster& cluster, Shared& shared, size_t client, int number, uint64_t seed)
    : cluster_(cluster),
      shared_(shared),
      client_(client),
      number_(number),
      shift_(shared.behind_hole && number % 2 == 0 ? kChunkSize - (uint64_t{1} << 20) : 0),
      random_(seed),
      aside_(Prng(seed).fork("modes")) {}

std::string Actor::state() const {
    return fmt::format("actor {} of client {}: {} since {:.3f} s",
                       number_,
                       client_ + 1,
                       doing_,
                       static_cast<double>(cluster_.world.now() - began_) / 1e9);
}

uint64_t Actor::epoch() {
    Process& me = process();
    if (me.vfs) {
        const client::ClientStatus status = me.vfs->status();
        const bool no_room = (cluster_.excuses & kNoRoom) != 0;
        const uint64_t lost = status.sessions_lost + excused_late_errors(cluster_, status) +
                              (no_room ? status.writes_lost : 0);
        const bool failed = std::exchange(me.lost.writes, status.writes_lost) != status.writes_lost;
        if (lost != me.lost.counted || (failed && (cluster_.excuses & kWentOn) != 0)) {
            me.lost.counted = lost;
            ++me.epoch;
            shared_.history.session_over(client_, cluster_.world.now());
            shared_.modes.session_over(client_);
        }
    }
    return me.epoch;
}

bool Actor::troubled(const Status& status, const std::vector<Errc>& allowed, const Step& instead) {
    const bool no_room = status.code() == Errc::nospc && (cluster_.excuses & kNoRoom) != 0;
    if (epoch() != op_epoch_ || no_room) {
        recovering_needed_ = true;
        if (holding_) shared_.holds[hold_].let_go = began_;
        holding_ = false;
        if (!status.is_ok()) {
            // Not at once: a session that is being lost, or a full disk, may fail
            // everything for a while.
            process().loop->after(kSecond, lifetime_.guard([this] { done(); }));
            return true;
        }
    }
    if (status.is_ok()) return false;
    if (std::find(allowed.begin(), allowed.end(), status.code()) != allowed.end()) {
        instead();
        return true;
    }
    cluster_.fail(fmt::format("{}: unexpected error: {}", state(), status.to_string()));
    return true;
}

std::function<void(Status)> Actor::want_ok(Step next, std::vector<Errc> allowed, Step instead) {
    return [this,
            alive = lifetime_.watch(),
            next = std::move(next),
            allowed = std::move(allowed),
            instead = std::move(instead)](const Status& status) {
        if (alive.expired()) return;
        process().loop->post([this, alive, next, allowed, instead, status] {
            if (alive.expired()) return;
            if (!troubled(status, allowed, instead)) next();
        });
    };
}

void Actor::client_started() {
    lifetime_.restart();
    op_epoch_ = epoch();
    began_ = cluster_.world.now();
    done();
}

void Actor::client_died() {
    lifetime_.end();
    kept_.clear();
    shared_.history.session_over(client_, cluster_.world.now());
    shared_.modes.session_over(client_);
    doing_ = "nothing (client dead)";
    recovering_needed_ = true;
    private_from_ = cluster_.world.now() + kOldSessionGone;
    if (holding_) shared_.holds[hold_].let_go = began_;
    holding_ = false;
}

void Actor::finish() { finishing_ = true; }

void Actor::begin(const char* what) {
    doing_ = what;
    began_ = cluster_.world.now();
    op_epoch_ = epoch();
    ++operations_;
    cluster_.world.note(operations_);
    LFS_LOG(debug, "actor {} begins: {}", number_, what);
}

void Actor::done() {
    doing_ = "between operations";
    began_ = cluster_.world.now();
    if (!cluster_.violation().empty()) return;
    const Nanos pause = static_cast<Nanos>(random_.below(
        static_cast<uint64_t>(random_.chance(1, 20) ? 3 * kSecond : shared_.pause_max)));
    process().loop->after(pause, lifetime_.guard([this] { next(); }));
}

void Actor::setup() {
    begin("setup");
    if (shared_.directory) return setup_private();
    auto found = want<client::Attr>([this](const client::Attr& attr) {
        shared_.directory = attr.ino;
        setup_private();
    });
    auto look = [this, found] { vfs().lookup({.check = true}, kRootInode, "shared", found); };
    vfs().mkdir({.check = true},  // by the leader, so it is durable
                kRootInode,
                "shared",
                0755,
                want<client::Attr>(
                    [this](const client::Attr& attr) {
                        shared_.directory = attr.ino;
                        setup_private();
                    },
                    {Errc::exist},
                    look));
}

void Actor::setup_private() {
    const std::string name = "actor" + std::to_string(number_);
    auto found = want<client::Attr>([this](const client::Attr& attr) {
        home_ = attr.ino;
        done();
    });
    auto look = [this, found, name] { vfs().lookup({.check = true}, kRootInode, name, found); };
    vfs().mkdir({.check = true},  // by the leader, so it is durable
                kRootInode,
                name,
                0755,
                want<client::Attr>(
                    [this](const client::Attr& attr) {
                        home_ = attr.ino;
                        done();
                    },
                    {Errc::exist},
                    look));
}

void Actor::next() {
    if (!home_) return setup();
    if (shared_.actors_rest && !finishing_) return done();
    const bool may_private = cluster_.world.now() >= private_from_;
    if (epoch() != op_epoch_) recovering_needed_ = true;
    if (recovering_needed_ && may_private) return recover();
    if (finishing_) {
        if (!may_private) {
            process().loop->after(kSecond, lifetime_.guard([this] { next(); }));
            return;
        }
        if (++last_steps_ > kLastSteps) return final_checks(0);
    }
    // Files that grow or are read after the trouble show what it has left behind.
    if (!finishing_ && (!may_private || random_.below(100) < shared_.share)) {
        if (aside_.below(100) < shared_.appends) return append_record();
        if (shared_.clones > 0 && aside_.below(100) < shared_.clones) return shared_clone();
        const uint64_t what = random_.below(100);
        if (what < 12) return lock_step();
        if (what < 12 + shared_.truncates) return shared_truncate();
        if (what < 55) return shared_write();
        const uint64_t page = random_.below(kSharedPages);
        return shared_read(static_cast<int>(random_.below(static_cast<uint64_t>(shared_.files))),
                           page,
                           random_.between(1, std::min<uint64_t>(16, kSharedPages - page)));
    }
    if (shared_.sparse_chunks > 0 && aside_.chance(1, 20)) return write_sparse();
    if (aside_.chance(1, 400)) return write_fields();
    const uint64_t pick = random_.between(36, 99);
    const auto name = any_file();
    if (name && shared_.clones > 0 && aside_.below(100) < shared_.clones) return clone_file(*name);
    if (name && aside_.chance(1, 16)) return set_modes(*name);
    if (name && aside_.chance(1, 16)) return allocate_file(*name);
    if (aside_.chance(1, 10)) return see_mode();
    if (pick < 42 || !name) return create_file();
    if (pick < 62) return write_file(*name);
    if (pick < 76) return read_file(*name);
    if (pick < 82) return truncate_file(*name);
    if (pick < 87) return rename_name(*name);
    if (pick < 90) return unlink_name(*name);
    if (pick < 95) return stat_name(*name);
    if (pick < 98) return list_names();
    make_or_remove_directory();
}

// --- the end

// All shared pages, then all private files, once more; then nothing.
void Actor::final_checks(int file) {
    if (file == 0) begin("final checks");
    if (file < kSharedFiles) return shared_read(file, 0, kSharedPages);
    if (file == kSharedFiles) {
        return check_records([this] { final_checks(kSharedFiles + 1); });
    }
    // Everything that is not lost must read as expected: settle() with nothing in doubt.
    std::vector<std::string> names;
    for (const auto& [name, content] : names_) {
        if (content) names.push_back(name);
    }
    check_last_files(names, 0);
}

void Actor::check_last_files(const std::vector<std::string>& names, size_t at) {
    if (at == names.size()) {
        doing_ = "nothing (finished)";
        finished_ = true;
        return;
    }
    FilePtr content = names_[names[at]];
    read_whole(names[at], false, [=, this](const Bytes& found) {
        if (epoch() == op_epoch_) {
            std::string wrong = found.size() == content->size()
                                    ? content->read(0, found)
                                    : fmt::format("{} bytes", found.size());
            if (!wrong.empty()) {
                return cluster_.fail(state() + ": at the end " + names[at] + ": " + wrong);
            }
        }
        check_last_files(names, at + 1);
    });
}

}  // namespace lumeofs::sim
