// SPDX-License-Identifier: Apache-2.0
#include "sdk/process.h"

#include <pthread.h>
#include <unistd.h>

#include <cerrno>

#include "common/base/log.h"
#include "common/env/errno_map.h"
#include "sdk/fork.h"

namespace lumeofs::sdk {
namespace {

// The log of the rooms is this library's own copy, and would go to stderr.
[[maybe_unused]] const bool kSilenced = (set_log_level(LogLevel::off), true);

// No destructors: a program may call from its own, while its thread or its process ends.
thread_local char t_last_error[1024];
thread_local bool t_in_callback = false;
thread_local bool t_in_log = false;

// Only inside a NoFork. A child keeps its parent's entries, whose threads it lacks.
struct Connections {
    struct Entry {
        std::shared_ptr<Connection> connection;
        pid_t process = 0;
    };
    std::mutex mutex;
    std::map<lumeofs_fs, Entry> by_number;
};
Connections& connections() {
    static auto* all = new Connections;
    return *all;
}

Status not_connected() { return Status(Errc::disconnected, "there is no such connection"); }

Result<std::shared_ptr<Connection>> connection_of(lumeofs_fs fs) {
    std::lock_guard lock(connections().mutex);
    const auto found = connections().by_number.find(fs);
    if (found == connections().by_number.end()) return not_connected();
    if (found->second.process != getpid())
        return Status(Errc::no_session, "this connection belongs to the parent: open a new one");
    return found->second.connection;
}

Status begin_request(const Request& request, Reply reply) {
    const NoFork no_fork;
    return request(std::move(reply));
}

int64_t failed(int error, std::string_view why) {
    t_last_error[why.copy(t_last_error, sizeof t_last_error - 1)] = '\0';
    return -error;
}

// The client lets no internal code out, so Errc::disconnected and no_session are ours.
int64_t result_of(const Status& status) {
    if (status.is_ok()) return 0;
    const Errc code = status.code();
    if (code == Errc::no_session) return failed(ECHILD, status.text());
    return failed(code == Errc::disconnected ? ENOTCONN : to_errno(code),
                  status.text().empty() ? errc_text(code) : std::string(status.text()));
}
int64_t result_of(const Outcome& outcome) {
    return outcome ? *outcome : result_of(outcome.status());
}

// Before any lock is taken: in a child, its holder may not exist.
int64_t check_caller() {
    if (!is_library_usable())
        return failed(ECHILD, "the library was busy in the parent when it forked: call exec");
    return t_in_log ? failed(EDEADLK, "a log function must not call the library") : 0;
}

// The stack of a cancelled thread would go while a call still writes to it.
class Uncancelled {
public:
    Uncancelled() { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before_); }
    ~Uncancelled() { pthread_setcancelstate(before_, nullptr); }

private:
    int before_ = 0;
};

}  // namespace

Request connecting(const char* source, const char* key_file, const char* options) {
    return [=](Reply reply) -> Status {
        LFS_ASSIGN(Settings settings, settings_of(source, key_file, options));
        note_connect();
        return Connection::open(std::move(settings), [reply](const auto& connection) {
            if (!connection) return reply.tell(connection.status());
            const lumeofs_fs fs = new_number();
            {
                const NoFork no_fork;
                std::lock_guard lock(connections().mutex);
                connections().by_number[fs] = {*connection, getpid()};
            }
            reply.tell(fs);
        });
    };
}

Request disconnecting(lumeofs_fs fs) {
    return [=](Reply reply) {
        if (t_in_callback && !reply.is_callback)
            return Status(Errc::deadlk,
                          "this call would wait for callbacks: use lumeofs_disconnect_async");
        LFS_ASSIGN(const auto connection, connection_of(fs));
        if (!connection->disconnect(std::move(reply))) return not_connected();
        std::lock_guard lock(connections().mutex);
        connections().by_number.erase(fs);
        return ok_status();
    };
}

Request on(lumeofs_fs fs, Result<Work> work) {
    return [fs, work = std::move(work)](Reply reply) {
        if (!work) return work.status();
        LFS_ASSIGN(const auto connection, connection_of(fs));
        const bool begun = connection->begin(*work, std::move(reply));
        return begun ? ok_status() : not_connected();
    };
}

int64_t wait_for(const Request& request) {
    if (const int64_t error = check_caller()) return error;
    const Uncancelled uncancelled;
    struct Wait {
        std::mutex mutex;
        std::condition_variable told;
        std::optional<Outcome> outcome;
    };
    const auto wait = std::make_shared<Wait>();
    const Status begun = begin_request(request, {[wait](const Outcome& outcome) {
                                           {
                                               std::lock_guard lock(wait->mutex);
                                               wait->outcome = outcome;
                                           }
                                           wait->told.notify_one();
                                       }});
    if (!begun.is_ok()) return result_of(begun);
    std::unique_lock lock(wait->mutex);
    wait->told.wait(lock, [&] { return wait->outcome.has_value(); });
    return result_of(*wait->outcome);
}

int64_t call_back(const Request& request, lumeofs_done done, void* arg) {
    if (const int64_t error = check_caller()) return error;
    if (done == nullptr) return failed(EINVAL, "done is null");
    const Uncancelled uncancelled;
    const auto tell = [=](const Outcome& outcome) {
        t_in_callback = true;  // the thread is there for nothing else
        done(arg, result_of(outcome));
    };
    return result_of(begin_request(request, {tell, true}));
}

// The hook is set and called under one lock, so the old function has returned when this does.
int64_t set_log(void (*log)(void* arg, const char* line), void* arg) {
    if (const int64_t error = check_caller()) return error;
    const NoFork no_fork;
    set_log_hook([=](LogLevel, std::string_view line) {
        t_in_log = true;
        if (log != nullptr) log(arg, std::string(line).c_str());
        t_in_log = false;
    });
    set_log_level(LogLevel::warn);
    return 0;
}

const char* last_error() { return t_last_error; }

}  // namespace lumeofs::sdk
