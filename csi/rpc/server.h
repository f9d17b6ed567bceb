// SPDX-License-Identifier: Apache-2.0
// Server: unary gRPC calls on Unix sockets. Only server.cc includes gRPC.
//
// Each handler runs on a thread of its own and may block. At the call's deadline the server answers
// DEADLINE_EXCEEDED and lets the handler finish. Requests are never logged, since they hold keys.
// A handler's error becomes a status code:
//
//     inval, config, nametoolong  INVALID_ARGUMENT     nospc, dquot       RESOURCE_EXHAUSTED
//     not_found                   NOT_FOUND            acces, perm        PERMISSION_DENIED
//     exist                       ALREADY_EXISTS       timeout, timedout  DEADLINE_EXCEEDED
//     busy                        ABORTED              unavailable, …     UNAVAILABLE
//     conflict                    FAILED_PRECONDITION  any other          INTERNAL
//     range                       OUT_OF_RANGE
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::csi {

struct Call {
    Nanos deadline = 0;       // on the monotonic clock
    Nanos time_left() const;  // 0 after the deadline
    // Waits between two polls. False, at once, if too little time would be left to answer.
    bool pause(Nanos time) const;
    static Call lasting(Nanos time);
};

// Kubernetes repeats a call after such an error. After any other, it assumes that nothing was made.
bool may_be_in_progress(Errc code);
inline Status to_be_repeated(const Status& status) {
    if (status.is_ok() || may_be_in_progress(status.code())) return status;
    return Status(Errc::unavailable, status.to_string());
}
// One printable line without keys, for a reply or the log.
std::string public_text(const Status& status);
// Calls a method with an empty request, and discards the reply.
Status call_socket(const std::string& socket, const std::string& method, const Call& call);

class Server {
public:
    using Handler = std::function<Result<std::string>(const std::string& request, const Call&)>;

    Server();
    ~Server();  // waits for all handlers

    // `method` is like "/csi.v1.Node/NodeGetInfo". Add all methods before start().
    void add_raw(const std::string& method, Handler handler);
    template <typename Service, typename Request, typename Reply>
    void add(const std::string& method,
             Service* service,
             Result<Reply> (Service::*handler)(const Request&, const Call&)) {
        add_raw(method, [=](const std::string& bytes, const Call& call) -> Result<std::string> {
            Request request;
            if (!request.ParseFromString(bytes))
                return Status(Errc::inval, "the request is not a valid protobuf message");
            LFS_ASSIGN(const Reply reply, (service->*handler)(request, call));
            return reply.SerializeAsString();
        });
    }

    // Each socket atomically replaces one of the same path, and is not removed at the end, when it
    // may belong to a successor. A path may begin with unix://.
    Status start(const std::vector<std::string>& sockets);
    // Refuses new calls. False if handlers still run after `patience`: then leave with _exit().
    bool stop(Nanos patience);

private:
    class Running;
    std::unique_ptr<Running> running_;
};

}  // namespace lumeofs::csi
