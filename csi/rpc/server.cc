// SPDX-License-Identifier: Apache-2.0
#include "csi/rpc/server.h"

#include <grpcpp/alarm.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_builder.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <list>
#include <map>
#include <mutex>
#include <thread>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/env/daemon.h"
#include "common/env/posix_file_system.h"

namespace lumeofs::csi {
namespace {

constexpr Nanos kCallTimeMax = 120 * kSecond;
constexpr Nanos kAnswerMargin = 500 * kMillisecond;
constexpr size_t kHandlersPerMethodMax = 256;
constexpr size_t kStatusTextMax = 1'000;

Nanos nanos_of(gpr_timespec time) { return time.tv_sec * kSecond + time.tv_nsec; }
gpr_timespec grpc_time(const Call& call) {
    return gpr_time_from_nanos(call.deadline, GPR_CLOCK_MONOTONIC);
}

grpc::StatusCode status_code_of(Errc code) {
    constexpr std::pair<Errc, grpc::StatusCode> kCodes[] = {
        {Errc::inval, grpc::INVALID_ARGUMENT},
        {Errc::config, grpc::INVALID_ARGUMENT},
        {Errc::nametoolong, grpc::INVALID_ARGUMENT},
        {Errc::not_found, grpc::NOT_FOUND},
        {Errc::exist, grpc::ALREADY_EXISTS},
        {Errc::busy, grpc::ABORTED},
        {Errc::conflict, grpc::FAILED_PRECONDITION},
        {Errc::range, grpc::OUT_OF_RANGE},
        {Errc::nospc, grpc::RESOURCE_EXHAUSTED},
        {Errc::dquot, grpc::RESOURCE_EXHAUSTED},
        {Errc::mlink, grpc::RESOURCE_EXHAUSTED},
        {Errc::acces, grpc::PERMISSION_DENIED},
        {Errc::perm, grpc::PERMISSION_DENIED},
        {Errc::timeout, grpc::DEADLINE_EXCEEDED},
        {Errc::timedout, grpc::DEADLINE_EXCEEDED},
        {Errc::unavailable, grpc::UNAVAILABLE},
        {Errc::again, grpc::UNAVAILABLE},
        {Errc::not_leader, grpc::UNAVAILABLE},
        {Errc::disconnected, grpc::UNAVAILABLE},
        {Errc::no_session, grpc::UNAVAILABLE},
        {Errc::shutting_down, grpc::UNAVAILABLE},
    };
    for (const auto& row : kCodes) {
        if (row.first == code) return row.second;
    }
    return grpc::INTERNAL;
}

// Errors quote bad values, and a key may have been pasted into the wrong field.
std::string without_keys(std::string text) {
    for (size_t at = 0; (at = text.find("lfs1.", at)) != std::string::npos; ++at) {
        const size_t size = std::min(text.find_first_of(" '\"\n", at), text.size()) - at;
        if (size > std::string_view("lfs1.client.").size()) text.replace(at, size, "(a key)");
    }
    return text;
}

using AnswerCall = std::function<void(const Result<std::string>&)>;
using StartHandler = std::function<void(std::string request, Call, AnswerCall)>;

// One call. Its handler, its deadline and a cancellation race to finish it.
class UnaryCall final : public grpc::ServerGenericBidiReactor {
public:
    UnaryCall(const grpc::GenericCallbackServerContext& context, StartHandler start)
        : start_(std::move(start)) {
        const gpr_timespec asked =
            gpr_convert_clock_type(context.raw_deadline(), GPR_CLOCK_MONOTONIC);
        call_.deadline = nanos_of(gpr_time_min(asked, grpc_time(Call::lasting(kCallTimeMax))));
        answer_ = [open = std::make_shared<std::atomic<UnaryCall*>>(this)](const auto& reply) {
            if (UnaryCall* call = open->exchange(nullptr)) call->finish(reply);
        };
        StartRead(&request_);
        alarm_.Set(grpc_time(call_), [answer = answer_](bool) { answer(expired()); });
    }

private:
    static Status expired() {
        return Status(Errc::timeout, "the operation has not ended in time; repeat the call");
    }

    void OnReadDone(bool has_request) override {
        std::vector<grpc::Slice> slices;
        if (!has_request || !request_.Dump(&slices).ok())
            return answer_(Status(Errc::inval, "the call has no request"));
        std::string bytes;
        for (const grpc::Slice& slice : slices) bytes.append(slice.begin(), slice.end());
        start_(std::move(bytes), call_, answer_);
    }
    void OnCancel() override { answer_(expired()); }
    void OnDone() override { delete this; }

    void finish(const Result<std::string>& reply) {
        if (!reply) return Finish({status_code_of(reply.code()), public_text(reply.status())});
        const grpc::Slice slice(*reply);
        reply_ = grpc::ByteBuffer(&slice, 1);
        StartWriteAndFinish(&reply_, {}, grpc::Status::OK);
    }

    const StartHandler start_;
    AnswerCall answer_;
    Call call_;
    grpc::ByteBuffer request_, reply_;
    grpc::Alarm alarm_;
};

// gRPC unlinks its socket at both start and end, so it gets a temporary name to do that with.
struct SocketNames {
    std::string temporary, path;
};

Result<SocketNames> socket_names(std::string path) {
    constexpr std::string_view kScheme = "unix://";
    if (path.starts_with(kScheme)) path.erase(0, kScheme.size());
    if (!path.starts_with('/') || path.find_first_of("?#%") != std::string::npos) {
        return Status(Errc::config,
                      "an endpoint must be the absolute path of a Unix socket, without ?#%; not '" +
                          excerpt(path) + "'");
    }
    const auto temporary = fmt::format("{}/.{:06x}", parent_dir(path), system_random() >> 40);
    if (std::max(path.size(), temporary.size()) >= sizeof(sockaddr_un::sun_path))
        return Status(Errc::config, path + " is too long for a socket");
    struct stat old = {};
    if (lstat(path.c_str(), &old) == 0 && !S_ISSOCK(old.st_mode))
        return Status(Errc::config, path + " exists and is not a socket");
    return SocketNames{temporary, path};
}

}  // namespace

Call Call::lasting(Nanos time) { return {nanos_of(gpr_now(GPR_CLOCK_MONOTONIC)) + time}; }

Nanos Call::time_left() const { return std::max<Nanos>(deadline - lasting(0).deadline, 0); }

bool Call::pause(Nanos time) const {
    if (time_left() < time + kAnswerMargin) return false;
    gpr_sleep_until(grpc_time(lasting(time)));
    return true;
}

bool may_be_in_progress(Errc code) {
    const grpc::StatusCode sent = status_code_of(code);
    return sent == grpc::ABORTED || sent == grpc::UNAVAILABLE || sent == grpc::DEADLINE_EXCEEDED;
}

std::string public_text(const Status& status) {
    return excerpt(without_keys(status.to_string()), kStatusTextMax);
}

Status call_socket(const std::string& socket, const std::string& method, const Call& call) {
    LFS_ASSIGN(const SocketNames names, socket_names(socket));
    grpc::GenericStub stub(
        grpc::CreateChannel("unix:" + names.path, grpc::InsecureChannelCredentials()));
    grpc::CompletionQueue queue;
    grpc::ClientContext context;
    context.set_deadline(grpc_time(call));
    const grpc::Slice empty;
    grpc::ByteBuffer request(&empty, 1), reply;
    grpc::Status status;
    const auto pending = stub.PrepareUnaryCall(&context, method, request, &queue);
    pending->StartCall();
    pending->Finish(&reply, &status, &queue);
    void* tag = nullptr;
    bool has_ended = false;
    if (queue.Next(&tag, &has_ended) && has_ended && status.ok()) return {};
    return Status(Errc::unavailable, names.path + " does not respond: " + status.error_message());
}

class Server::Running final : public grpc::CallbackGenericService {
public:
    struct Method {
        std::string name;
        csi::Server::Handler handler;
        size_t running = 0;
    };

    ~Running() override {
        server.reset();
        for (Worker& worker : workers_) worker.thread.join();
    }

    bool wait_for_handlers(Nanos patience) {
        std::unique_lock lock(mutex_);
        return ended_.wait_for(lock, std::chrono::nanoseconds(patience), [this] {
            return std::all_of(workers_.begin(), workers_.end(), std::mem_fn(&Worker::has_ended));
        });
    }

    std::map<std::string, Method> methods;
    std::unique_ptr<grpc::Server> server;

private:
    struct Worker {
        std::thread thread;
        bool has_ended = false;
    };

    grpc::ServerGenericBidiReactor* CreateReactor(
        grpc::GenericCallbackServerContext* context) override {
        const auto found = methods.find(context->method());
        if (found == methods.end()) return CallbackGenericService::CreateReactor(context);
        return new UnaryCall(*context, std::bind_front(&Running::start, this, &found->second));
    }

    void start(Method* method, const std::string& request, Call call, const AnswerCall& answer) {
        std::unique_lock lock(mutex_);
        workers_.remove_if([](Worker& worker) {
            if (worker.has_ended) worker.thread.join();
            return worker.has_ended;
        });
        if (method->running == kHandlersPerMethodMax) {
            lock.unlock();
            return answer(Status(Errc::unavailable, "too many earlier calls have not ended"));
        }
        ++method->running;
        Worker* worker = &workers_.emplace_back();
        worker->thread = std::thread([=, this] {
            const Result<std::string> reply = method->handler(request, call);
            if (!reply) LFS_LOG(warn, "{}: {}", method->name, public_text(reply.status()));
            answer(reply);
            const std::lock_guard ending(mutex_);
            --method->running;
            worker->has_ended = true;
            ended_.notify_all();
        });
    }

    std::mutex mutex_;
    std::condition_variable ended_;
    std::list<Worker> workers_;
};

Server::Server() : running_(std::make_unique<Running>()) {}
Server::~Server() = default;

void Server::add_raw(const std::string& method, Handler handler) {
    running_->methods[method] = {method.substr(method.rfind('/') + 1), std::move(handler)};
}

Status Server::start(const std::vector<std::string>& sockets) {
    PosixFileSystem files;
    grpc::ServerBuilder builder;
    builder.RegisterCallbackGenericService(running_.get());
    std::vector<SocketNames> all;
    for (const std::string& socket : sockets) {
        LFS_ASSIGN(const SocketNames names, socket_names(socket));
        LFS_TRY(files.make_dirs(parent_dir(names.path)));
        builder.AddListeningPort("unix:" + names.temporary, grpc::InsecureServerCredentials());
        all.push_back(names);
    }
    running_->server = builder.BuildAndStart();
    for (const SocketNames& names : all) {
        if (!running_->server || chmod(names.temporary.c_str(), 0600) != 0)
            return Status(Errc::io, "cannot listen at " + names.path);
        LFS_TRY(files.rename(names.temporary, names.path));
    }
    return {};
}

bool Server::stop(Nanos patience) {
    const Call stopping = Call::lasting(patience);
    if (running_->server) running_->server->Shutdown(grpc_time(stopping));
    return running_->wait_for_handlers(stopping.time_left());
}

}  // namespace lumeofs::csi
