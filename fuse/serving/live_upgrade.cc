// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/live_upgrade.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "client/state_transfer.h"
#include "common/base/log.h"
#include "common/base/release.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kUpgradePoll = kMillisecond;
constexpr Nanos kPreparedAtLeast = 100 * kMillisecond;  // also the service between two attempts
constexpr Nanos kWriteBackPatience = 30 * kSecond;
constexpr Nanos kFirstDrain = kSecond, kLastDrain = 8 * kSecond;
constexpr Nanos kAppendInspected = 5 * kMillisecond;

fuse_in_header header_of(View request) {
    fuse_in_header header = {};
    std::memcpy(&header, request.data(), sizeof header);
    return header;
}

Json upgrade_result(const std::string& release, Nanos paused) {
    return {{"release", release}, {"pause_ms", paused / kMillisecond}};
}

}  // namespace

LiveUpgrade::LiveUpgrade(Loop& loop, Session& session, GuardLink& guard)
    : loop_(loop), session_(session), guard_(guard), drain_(session.vfs()), timer_(loop) {}

void LiveUpgrade::start(const std::string& options, Bytes request, Answer answer) {
    if (!session_.options().upgrades) return answer({{"error", "it is an embedded cluster"}});
    if (phase_ != Phase::idle) return answer({{"error", "another upgrade is in progress"}});
    answer_ = std::move(answer);
    request_ = std::move(request);
    patience_ = kFirstDrain;
    guard_.send(GuardLink::Kind::upgrade, options);
    enter(Phase::starting);
    timer_.repeat(kUpgradePoll, [this] { poll(); });
}

void LiveUpgrade::start_for_guard() {
    // Before and after serving, the main thread uses the link.
    const bool is_serving = session_.control() != nullptr;
    if (session_.options().is_shared && is_serving && phase_ == Phase::idle) start("", {}, nullptr);
}

void LiveUpgrade::enter(Phase phase) {
    phase_ = phase;
    phase_since_ = loop_.now();
    replays_awaited_since_ = 0;
    if (phase == Phase::preparing) drain_.prepare();
}

void LiveUpgrade::poll() {
    if (const std::optional<GuardPacket> packet = guard_.receive_now()) {
        if (packet->message.kind == GuardLink::Kind::failed) return fail(packet->message.text);
        if (packet->message.kind != GuardLink::Kind::ready) return;
        version_ = static_cast<uint32_t>(
            std::min<uint64_t>(packet->message.number, wire::kSavedMountVersion));
        if (version_ < wire::kSavedMountWithoutPages)
            return cancel("the installed release is too old to take over; mount again instead");
        enter(Phase::preparing);
    }
    const Nanos spent = loop_.now() - phase_since_;
    if (phase_ == Phase::preparing && drain_.stalled_for() > kWriteBackPatience)
        return cancel(
            "write-back has not reduced the unwritten data for 30 s; see `lumeofs status`");
    if (phase_ == Phase::preparing && spent > kPreparedAtLeast && drain_.is_prepared())
        end_replays();
    if (phase_ == Phase::draining) drain();
}

// Before any request is held, because its caller may have a lock that the replay needs (V1).
void LiveUpgrade::end_replays() {
    const bool is_paused = !session_.events() || session_.events()->pause();
    if (is_paused && session_.barrier().is_clear()) return enter(Phase::draining);
    if (replays_awaited_since_ == 0) replays_awaited_since_ = loop_.now();
    if (loop_.now() - replays_awaited_since_ > kLastDrain)
        cancel("the mount kept waiting for an inotify event to be raised");
}

// --- the pause

bool LiveUpgrade::holds(View request) {
    if (phase_ != Phase::draining) return false;
    const fuse_in_header header = header_of(request);
    if (header.opcode == FUSE_FORGET || header.opcode == FUSE_BATCH_FORGET) return false;
    if (header.opcode == FUSE_INTERRUPT) {
        const auto target = get_le<uint64_t>(request.data() + sizeof header);
        const auto is_target = [target](const Held& one) {
            return header_of(one.request).unique == target;
        };
        if (std::ranges::none_of(held_, is_target)) return false;
    } else if (session_.is_own_walk(static_cast<pid_t>(header.pid)) ||
               drain_.needs_request(session_.inode(header.nodeid))) {
        return false;
    }
    held_.push_back({Bytes(request.begin(), request.end()), loop_.now()});
    return true;
}

void LiveUpgrade::serve_needed() {
    for (Held& one : std::exchange(held_, {})) {
        const fuse_in_header header = header_of(one.request);
        const InodeId ino = session_.inode(header.nodeid);
        const bool continues_append = header.opcode == FUSE_WRITE &&
                                      loop_.now() - one.since >= kAppendInspected &&
                                      drain_.may_be_appending(ino);
        if (continues_append || drain_.needs_request(ino)) {
            session_.dispatch(one.request);
        } else {
            held_.push_back(std::move(one));
        }
    }
}

void LiveUpgrade::serve_held() {
    for (Held& one : std::exchange(held_, {})) session_.dispatch(one.request);
}

void LiveUpgrade::drain() {
    serve_needed();
    std::string awaited = drain_.step(version_ > wire::kSavedMountWithoutPages);
    // The request for this upgrade is the one that may stay.
    if (awaited.empty() && session_.unrepeatable_requests() > (answer_ ? 1U : 0U))
        awaited = "a request to finish";
    if (awaited.empty() && session_.has_walks()) awaited = "the kernel to follow a moved directory";
    if (awaited.empty() && session_.has_own_files()) awaited = "the kernel to write pages back";
    // Last, since it needs a mount without changes. The successor may know no triggers.
    if (awaited.empty() && !session_.sync().pause()) awaited = "a sync to finish";
    if (awaited.empty()) return hand_over();
    if (loop_.now() - phase_since_ < patience_) return;
    if (patience_ >= kLastDrain) return cancel("the mount kept waiting for " + awaited);
    LFS_LOG(info, "the upgrade waits for {}, and tries again", awaited);
    patience_ *= 2;
    enter(Phase::preparing);
    drain_.end_pause();
    session_.sync().resume();
    serve_held();
}

void LiveUpgrade::hand_over() {
    client::StateTransfer transfer(session_.vfs());
    wire::SavedMountT state;
    state.version = version_;
    state.client = std::make_unique<wire::SavedClientT>(transfer.save());
    state.nodes = std::make_unique<wire::SavedNodesT>();
    session_.known_nodes().save(state.nodes.get());
    session_.known_nodes().generations().visit([&state](InodeId ino, uint32_t generation) {
        wire::append(state.generations) = {{}, ino.value, generation};
    });
    for (Bytes& request : session_.repeatable_requests())
        wire::append(state.requests).bytes = std::move(request);
    for (const Held& one : held_) wire::append(state.requests).bytes = one.request;
    state.replays = session_.barrier().save();
    state.upgrade_request = request_;
    state.paused_at_ns = phase_since_;
    const Bytes bytes = wire::encode_local(state);
    const Result<SharedMemory> memory = SharedMemory::create("lumeofs-state", bytes.size());
    if (!memory) return cancel(std::string(memory.status().text()));
    std::ranges::copy(bytes, memory->bytes().begin());
    guard_.send(GuardLink::Kind::state, "", {{kStateSlot, memory->fd()}});

    const auto verdict = guard_.await({GuardLink::Kind::replaced, GuardLink::Kind::failed});
    if (!verdict || verdict->message.kind == GuardLink::Kind::failed) {
        transfer.take_back();
        return fail(verdict ? verdict->message.text : "the guard process has died");
    }
    const Nanos paused = loop_.now() - phase_since_;
    LFS_LOG(info,
            "release {} has taken over after a pause of {} ms",
            verdict->message.text,
            paused / kMillisecond);
    if (answer_) answer_(upgrade_result(verdict->message.text, paused));
    _exit(0);  // any clean-up would act on the successor's session and mount
}

// --- in the successor

void LiveUpgrade::inherit(const wire::SavedMountT& state) {
    if (state.upgrade_request.size() < sizeof(fuse_in_header) + sizeof(fuse_getxattr_in)) return;
    request_ = state.upgrade_request;
    phase_since_ = state.paused_at_ns;
}

void LiveUpgrade::answer_inherited(const std::function<void(iovec*, int)>& send) {
    const Bytes request = std::exchange(request_, {});
    if (request.empty()) return;
    std::string text = upgrade_result(own_release().name, loop_.now() - phase_since_).compact();
    const bool fits = text.size() <= get_le<uint32_t>(&request[sizeof(fuse_in_header)]);
    if (!fits) text.clear();
    fuse_out_header header = {static_cast<uint32_t>(sizeof header + text.size()),
                              fits ? 0 : -ERANGE,
                              header_of(request).unique};
    iovec parts[] = {{&header, sizeof header}, {text.data(), text.size()}};
    send(parts, static_cast<int>(std::size(parts)));
}

// --- failures

void LiveUpgrade::cancel(const std::string& why) {
    guard_.send(GuardLink::Kind::failed, why);
    guard_.await({GuardLink::Kind::failed});
    fail(why);
}

void LiveUpgrade::fail(const std::string& why) {
    LFS_LOG(warn, "the upgrade has failed, and this process continues: {}", why);
    const Answer answer = std::exchange(answer_, nullptr);
    end();
    drain_.cancel();
    session_.sync().resume();
    if (session_.events()) session_.events()->resume();
    serve_held();
    if (answer) answer({{"error", why}});
}

void LiveUpgrade::end() {
    phase_ = Phase::idle;
    timer_.stop();
    answer_ = nullptr;
}

}  // namespace lumeofs::fusefs
