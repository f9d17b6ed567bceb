// SPDX-License-Identifier: Apache-2.0
// Exchange: one request, from its headers over its body to its reply, without libmicrohttpd.
// single-thread: that of its connection, which may wait.
#pragma once

#include <map>
#include <memory>
#include <semaphore>
#include <utility>

#include "common/admin/api.h"
#include "common/base/bytes.h"

namespace lumeofs::http {

using Header = std::function<std::string(const char* name)>;  // of the request; "" = none

struct Reply {
    Reply(int status_in, const char* type, std::string body_in)
        : status(status_in), headers{{"Content-Type", type}}, body(std::move(body_in)) {}
    Reply(const ApiAnswer& answer)  // NOLINT: implicit
        : Reply(answer.status,
                answer.raw ? "application/octet-stream" : "application/json",
                answer.raw ? *answer.raw : answer.json.by_lines()) {
        if (status == 503 || status == 429) headers["Retry-After"] = "1";
        if (status == 401) headers["WWW-Authenticate"] = "Bearer";
    }

    int status;
    std::map<std::string, std::string> headers;
    std::string body;
    // Instead of `body`: `size` bytes, asked for piece by piece. A count of 0 ends the connection.
    std::function<size_t(uint64_t at, MutableView into)> source;
    uint64_t size = 0;
    static constexpr uint64_t kUnknownSize = UINT64_MAX;  // a count of 0 then ends only the body
};

class Exchange {
public:
    virtual ~Exchange() = default;
    // A reply that need not wait for the body.
    virtual std::optional<Reply> begin() { return std::nullopt; }
    // No reply can be sent in the middle of a body, so an unwanted rest is discarded.
    virtual void take(View body) = 0;
    virtual Reply finish() = 0;
};

// One of a bounded number of places, for as long as somebody holds the result. Null: none is free.
inline std::shared_ptr<void> take_place(std::counting_semaphore<>& places) {
    if (!places.try_acquire()) return nullptr;
    return {&places, [&places](void*) { places.release(); }};
}

}  // namespace lumeofs::http
