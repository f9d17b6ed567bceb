// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/shared_guard.h"

#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstdio>

#include "client/crash_ledger.h"
#include "fuse/guard/standby_guards.h"
#include "fuse/kernel/kernel_mount.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kReconnectMs = 10;
constexpr time_t kOfferDelayMaxSeconds = 16;

int shared_guard_failure(std::string_view why) {
    std::fprintf(stderr, "lumeofs-fuse: %s\n", std::string(why).c_str());
    return kExitMountFailed;
}

class SharedGuard {
public:
    SharedGuard(GuardDirectory directory,
                std::string role,
                MountOptions options,
                std::vector<std::string> arguments)
        : directory_(std::move(directory)),
          role_(std::move(role)),
          options_(std::move(options)),
          arguments_(std::move(arguments)) {}

    int run();

private:
    using Exit = std::optional<int>;  // nullopt: this guard continues as a standby

    Exit mount();
    Exit stand_by();
    bool is_told_to_stop();
    void note(GuardPacket packet);
    bool should_offer() const;
    Exit offer();
    Exit continue_after_death(OwnedFd lock);
    Exit be_active(OwnedFd lock, ClientProcess client);

    const GuardDirectory directory_;
    const std::string role_;
    const MountOptions options_;
    const std::vector<std::string> arguments_;
    const OwnedFd signals_ = take_guard_signals();
    const OwnedFd offer_timer_{timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK)};
    time_t offer_delay_seconds_ = 0;
    bool is_delayed_ = false;
    bool has_been_active_ = false;
    std::optional<GuardPacket> copy_;
    GuardLink active_;
    std::string active_role_;  // empty until it has sent a copy
    bool active_is_leaving_ = false;
};

int SharedGuard::run() {
    prctl(PR_SET_NAME, "lumeofs-guard");
    Exit status = role_ == shared_mount::kFirst ? mount() : std::nullopt;
    while (!status) status = stand_by();
    return *status;
}

SharedGuard::Exit SharedGuard::mount() {
    OwnedFd lock = directory_.try_lock();
    if (!lock || directory_.generation() != 0)
        return shared_guard_failure("the guards' directory belongs to another mount");
    Result<ClientProcess> client = ClientProcess::execute(own_program(arguments_));
    if (!client) return shared_guard_failure(client.status().text());
    return be_active(std::move(lock), std::move(*client));
}

SharedGuard::Exit SharedGuard::stand_by() {
    while (std::optional<GuardPacket> packet = active_.receive_now()) note(std::move(*packet));
    if (active_.fd() < 0) {
        if (OwnedFd lock = directory_.try_lock()) return continue_after_death(std::move(lock));
        active_ = directory_.connect();
        active_role_.clear();
        active_is_leaving_ = is_delayed_ = false;
        offer_delay_seconds_ = 0;
    }
    if (is_told_to_stop()) return 0;
    if (should_offer()) return offer();
    // Not the device: every request would wake this process.
    pollfd sources[] = {
        {signals_.get(), POLLIN, 0}, {active_.fd(), POLLIN, 0}, {offer_timer_.get(), POLLIN, 0}};
    poll(sources, std::size(sources), active_.fd() < 0 ? kReconnectMs : -1);
    if (uint64_t count = 0; read(offer_timer_.get(), &count, sizeof count) > 0) is_delayed_ = false;
    return std::nullopt;
}

bool SharedGuard::is_told_to_stop() {
    for (signalfd_siginfo taken = {}; read(signals_.get(), &taken, sizeof taken) == sizeof taken;) {
        if (is_stop_signal(static_cast<int>(taken.ssi_signo))) return true;
    }
    while (waitpid(-1, nullptr, WNOHANG) > 0) {
    }
    return false;
}

void SharedGuard::note(GuardPacket packet) {
    if (packet.message.kind == GuardLink::Kind::stopping) active_is_leaving_ = true;
    if (packet.message.kind != GuardLink::Kind::mount_copy) return;
    active_role_ = packet.message.text;
    copy_ = std::move(packet);
}

// Of two successors, each takes over only once.
bool SharedGuard::should_offer() const {
    if (active_role_.empty() || is_delayed_) return false;
    return active_is_leaving_ ||
           (role_ == shared_mount::kSuccessor && (!has_been_active_ || active_role_ != role_));
}

// Signals wait for the verdict: killing the client just after `replaced` would be a crash.
SharedGuard::Exit SharedGuard::offer() {
    Result<ClientProcess> client = ClientProcess::execute(own_program(arguments_));
    std::string why(client ? "" : client.status().text());
    if (client) {
        active_.send(GuardLink::Kind::offer,
                     "",
                     {{kLifeSlot, client->life_sign()},
                      {kProcessSlot, client->pidfd()},
                      {kLinkSlot, client->link().fd()}});
        const auto kinds = {GuardLink::Kind::mount_copy,
                            GuardLink::Kind::stopping,
                            GuardLink::Kind::replaced,
                            GuardLink::Kind::failed};
        while (auto packet = active_.await(kinds)) {
            if (packet->message.kind == GuardLink::Kind::replaced) {
                client->link().send(GuardLink::Kind::done);
                return be_active(std::move(packet->fds[kLockSlot]), std::move(*client));
            }
            if (packet->message.kind == GuardLink::Kind::failed) {
                why = packet->message.text;
                break;
            }
            note(std::move(*packet));
        }
        client->signal(SIGKILL);
        client->await_end();
    }
    if (!why.empty())
        shared_guard_failure("cannot take over " + options_.mount_point + " yet: " + why);
    offer_delay_seconds_ = std::clamp<time_t>(2 * offer_delay_seconds_, 1, kOfferDelayMaxSeconds);
    const itimerspec delay = {{}, {offer_delay_seconds_, 0}};
    timerfd_settime(offer_timer_.get(), 0, &delay, nullptr);
    is_delayed_ = true;
    return std::nullopt;
}

// If this guard cannot continue the mount, another may. It ends with the last copy of the device.
SharedGuard::Exit SharedGuard::continue_after_death(OwnedFd lock) {
    if (!copy_ || is_unmounted(copy_->fds[kDeviceSlot].get())) return 0;
    const std::string cannot =
        "cannot continue " + options_.mount_point + ", whose guard has died: ";
    if (copy_->message.generation < directory_.generation())
        return shared_guard_failure(cannot + "the ledger of its last client has not arrived");
    const uint32_t version = copy_->message.ledger_version;
    if (version < client::CrashLedger::kOldestVersion || version > client::CrashLedger::kVersion)
        return shared_guard_failure(cannot + "its ledger has the layout of another release");
    ClientProcess client = ClientProcess::adopt(*copy_);
    client.signal(SIGKILL);
    client.await_end();
    return be_active(std::move(lock), std::move(client));
}

SharedGuard::Exit SharedGuard::be_active(OwnedFd lock, ClientProcess client) {
    has_been_active_ = true;
    active_ = {};
    StandbyGuards standbys(directory_, std::move(lock), role_, copy_);
    const Exit status =
        run_active_guard(options_, own_program(arguments_), std::move(client), standbys);
    return !status && standbys.is_leaving() ? 0 : status;
}

}  // namespace

int run_shared_guard(std::vector<std::string> arguments) {
    using namespace shared_mount;
    const std::string role = arguments.size() > 3 ? arguments[2] : "";
    if (role != kFirst && role != kSuccessor && role != kStandby)
        return shared_guard_failure(std::string(kFlag) + " is for internal use");
    Result<GuardDirectory> directory = GuardDirectory::enter(arguments[3]);
    if (!directory) return shared_guard_failure(directory.status().text());
    arguments.erase(arguments.begin() + 1, arguments.begin() + 4);
    Result<MountOptions> options = parse_mount_options({arguments.begin() + 1, arguments.end()});
    if (!options && role != kFirst) return shared_guard_failure(options.status().text());
    if (!options) {
        directory->report_failure(options.status());
        return kExitMountFailed;
    }
    return SharedGuard(std::move(*directory), role, std::move(*options), std::move(arguments))
        .run();
}

}  // namespace lumeofs::fusefs
