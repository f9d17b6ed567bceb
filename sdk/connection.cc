// SPDX-License-Identifier: Apache-2.0
#include "sdk/connection.h"

#include <fmt/format.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>

#include "common/auth/keyrings.h"
#include "common/env/await.h"
#include "common/env/daemon.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"
#include "sdk/fork.h"

namespace lumeofs::sdk {
namespace {

constexpr Nanos kStopPatience = 60 * kSecond;
constexpr Nanos kLookEvery = 100 * kMillisecond;
constexpr int kRefusedLooksMax = 10;  // a metad may hear of a new key a moment late

// A loop that gets no descriptors ends the process.
Status check_descriptors() {
    constexpr size_t kNeeded = 16;
    std::vector<int> taken;
    for (int fd = 0; taken.size() < kNeeded && (fd = eventfd(0, EFD_CLOEXEC)) >= 0;)
        taken.push_back(fd);
    for (int fd : taken) ::close(fd);
    return Status(taken.size() == kNeeded ? Errc::ok : Errc::mfile);
}

// The signals of the program go to its own threads. Those of a fault stay open for its handlers.
// Nobody joins the thread: its last act may be the callback of a disconnect.
bool start_thread(void* (*run)(void*), void* argument) {
    sigset_t blocked;
    sigfillset(&blocked);
    for (int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS}) sigdelset(&blocked, fault);
    pthread_attr_t how;
    pthread_attr_init(&how);
    pthread_t thread;
    const bool started = pthread_attr_setdetachstate(&how, PTHREAD_CREATE_DETACHED) == 0 &&
                         pthread_attr_setsigmask_np(&how, &blocked) == 0 &&
                         pthread_create(&thread, &how, run, argument) == 0;
    pthread_attr_destroy(&how);
    return started;
}

std::unique_ptr<Transport> new_transport(Loop& loop, const Settings& settings) {
    auto transport = std::make_unique<NngTransport>(loop, settings.client.keys);
    if (has_connected_ancestor()) transport->avoid_nng();
    return transport;
}

}  // namespace

int64_t new_number() {
    static std::atomic<int64_t> last = 0;
    return ++last;
}

// The parts that live on the loop. The connection's thread makes, starts and destroys it.
class Connection::Client {
public:
    explicit Client(Settings settings)
        : settings_(std::move(settings)),
          transport_(loop_, new_transport(loop_, settings_), Prng(system_random())) {}
    ~Client() {
        runner_.run_and_wait([this] {
            looks_.stop();
            vfs_.reset();
        });
        runner_.stop();
    }

    // Waits. After an error the client is stopped.
    Status start() {
        const Status status = await<Status>(runner_, [this](const auto& done) {
            const NoFork no_fork;
            vfs_.emplace(loop_, transport_, Prng(system_random()), settings_.client);
            watch_start(client::once(done));
        });
        runner_.run_and_wait([this] { looks_.stop(); });
        if (status.is_ok()) return status;
        const auto end_session = [this](const auto& done) {
            const NoFork no_fork;
            vfs_->stop(kRpcTimeout, done);
        };
        ignore(await<Status>(runner_, end_session), "nothing was written");
        return explained(status);
    }

    // In the order of the calls. post() would run the loop on the program's thread.
    void hand_over(Task task) { loop_.after(0, std::move(task)); }

    void begin(const Work& work, std::function<void(const Outcome&)> tell) {
        const auto call = std::make_shared<Call>(loop_, *vfs_, files_, caller());
        calls_[++last_call_] = call;
        call->at_end([this, number = last_call_, tell = std::move(tell)](const Outcome& outcome) {
            calls_.erase(number);
            tell(outcome);
        });
        work(call);
    }

    void stop(client::StatusDone done) {
        for (const auto& [number, call] : std::exchange(calls_, {}))
            call->end(Status(Errc::canceled, "the connection was closed"));
        vfs_->stop(settings_.client.soft ? settings_.client.timeo : kStopPatience, std::move(done));
    }

private:
    // The client waits for ever, also when it is refused.
    void watch_start(const client::StatusDone& done) {
        looks_.repeat(kLookEvery, [=, this, began = loop_.now()] {
            const std::string refusal = vfs_->status().refusal;
            const Nanos patience = settings_.connect_timeout;
            const bool is_late = patience != 0 && loop_.now() - began >= patience;
            refused_looks_ = refusal.empty() ? 0 : refused_looks_ + 1;
            if (refused_looks_ >= (is_late ? 1 : kRefusedLooksMax))
                return done(Status(Errc::acces, refusal));
            if (is_late) done(Status(Errc::timedout));
        });
        vfs_->start(done);
    }

    Status explained(const Status& status) const {
        const client::ClientOptions& options = settings_.client;
        std::string text(status.text());
        if (status.code() == Errc::timedout) text = "no metadata leader responded in time";
        if (status.code() == Errc::noent || status.code() == Errc::notdir)
            text = "there is no directory " + options.subdir;
        return Status(status.code(),
                      fmt::format("cannot use the cluster at {}: {}",
                                  fmt::join(options.metads, ","),
                                  text.empty() ? errc_text(status.code()) : text));
    }

    // No kernel has checked any right, so the leader does. Root whom no export limits may do all,
    // and only he is answered from the cache of names.
    client::Caller caller() const {
        client::Caller who = vfs_->as_exported(settings_.caller);
        who.check = who.uid != 0 || (vfs_->exported() && vfs_->exported()->ids);
        if (who.is_squashed) who.groups.clear();
        return who;
    }

    const Settings settings_;
    // First, because tasks that the runner destroys may still refer to it.
    ForkSafeLoop loop_{&runner_};
    RealLoop runner_;
    DetourTransport transport_;
    std::optional<client::Vfs> vfs_;
    Timer looks_{loop_};
    int refused_looks_ = 0;
    OpenFiles files_;
    std::map<uint64_t, CallPtr> calls_;  // under way
    uint64_t last_call_ = 0;
};

struct Connection::Start {
    Settings settings;
    Connected connected;
};

Status Connection::open(Settings settings, Connected connected) {
    LFS_TRY(check_descriptors());
    auto* start = new Start{std::move(settings), std::move(connected)};
    if (start_thread(live, start)) return ok_status();
    delete start;
    return Status(Errc::again, "cannot start a thread");
}

// The last answer comes when the loop, its thread and its sockets are gone.
void* Connection::live(void* argument) {
    const std::unique_ptr<Start> start(static_cast<Start*>(argument));
    pthread_setname_np(pthread_self(), "lumeofs");
    auto client = std::make_unique<Client>(std::move(start->settings));
    const auto destroy_client = [&client] {
        const NoFork no_fork;
        client.reset();
    };
    if (const Status started = client->start(); !started.is_ok()) {
        destroy_client();
        start->connected(started);
        return nullptr;
    }
    const auto self = std::make_shared<Connection>();
    self->client_ = client.get();
    start->connected(self);
    const Status stopped = self->run_callbacks();
    destroy_client();
    self->disconnected_.tell(stopped.is_ok() ? Outcome(0) : Outcome(stopped));
    return nullptr;
}

Status Connection::run_callbacks() {
    for (std::unique_lock lock(mutex_);; lock.lock()) {
        changed_.wait(lock, [this] { return stopped_ || !callbacks_.empty(); });
        if (callbacks_.empty()) return *stopped_;
        const Task callback = std::move(callbacks_.front());
        callbacks_.pop_front();
        lock.unlock();
        callback();
    }
}

void Connection::deliver(const Reply& reply, const Outcome& outcome) {
    if (!reply.is_callback) return reply.tell(outcome);
    std::lock_guard lock(mutex_);
    LFS_ASSERT(!stopped_);
    callbacks_.push_back([tell = reply.tell, outcome] { tell(outcome); });
    changed_.notify_one();
}

bool Connection::begin(Work work, Reply reply) {
    std::lock_guard lock(mutex_);
    if (client_ == nullptr) return false;
    client_->hand_over([this, client = client_, work = std::move(work), reply = std::move(reply)] {
        client->begin(work, [this, reply](const Outcome& outcome) { deliver(reply, outcome); });
    });
    return true;
}

bool Connection::disconnect(Reply reply) {
    std::lock_guard lock(mutex_);
    Client* client = std::exchange(client_, nullptr);
    if (client == nullptr) return false;
    disconnected_ = std::move(reply);
    client->hand_over([this, client] {
        client->stop([this](const Status& status) {
            std::lock_guard stopping(mutex_);
            stopped_ = status;
            changed_.notify_one();
        });
    });
    return true;
}

}  // namespace lumeofs::sdk
