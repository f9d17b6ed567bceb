// SPDX-License-Identifier: Apache-2.0
// The API of administrators: questions (GET) and orders (all other methods), the same through every
// door. The command line, lumeofs-http and the simulator send an ApiRequest over RPC; a daemon
// finds it in its table of routes. docs/api/openapi.json describes the answers.
// Plain values; thread-compatible.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/admin/json.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/env/transport.h"

namespace lumeofs {

inline constexpr size_t kMaxArgumentBytes = 16 * 1024;

// The least that a caller must have. Each role has one: right_of().
enum class Right : uint8_t {
    any,
    glance,  // of a mount
    view,
    operate,
    admin,
};
Right right_of(Role role);

struct ApiRequest {
    std::string method;
    std::string path;          // below /api/v1: "/nodes/datanode-1"
    Json arguments = {};       // of the query and of the body alike
    std::string caller = {};   // for the log; with keys a router knows who it is
    std::string subject = {};  // what stands for the * of its route
    Hello from = {.role = Role::admin, .node = {}, .incarnation = {}, .login = {}};
    std::string address = {};
    std::string volume = {};  // a router has taken it out of the arguments
    // Of a request by a manager key: that key, and the directory at which its paths start.
    uint64_t manager = 0;
    InodeId root = kRootInode;
    // False once the caller has disconnected. Empty for a request from within the daemon.
    std::function<bool()> is_awaited = {};

    bool is_order() const { return method != "GET"; }
    // Between programs, and with secrets: HTTP passes none of these on, and no log shows them.
    bool is_about_login() const { return path.starts_with("/login/"); }
    // It takes the argument `volume`, and is then for that volume's group.
    bool is_about_one_volume() const;
    // For a door, which has no table. Router::add() holds each route's right against it.
    bool needs_more_than_view() const {
        return is_order() || path.starts_with("/debug/") || path == "/tokens" || path == "/keys" ||
               path == "/audit" || path == "/activity" || path == "/snapshots/diff" ||
               path == "/dirstat/largest" || path == "/changes" || path.starts_with("/backup/");
    }
    // Errc::inval says what was expected.
    Result<uint64_t> number(std::string_view key,
                            uint64_t usual,
                            uint64_t low,
                            uint64_t high) const;
    // "" if it is not given.
    Result<std::string> choice(std::string_view key,
                               std::initializer_list<std::string_view> allowed) const;
    Result<uint64_t> limit() const { return number("limit", 100, 1, 1'000); }
    Result<uint64_t> after() const { return number("after", 0, 0, INT64_MAX); }
    // How long a door waits for the answer.
    Nanos patience() const;
};

struct ApiAnswer {
    int status = 200;  // as in HTTP
    Json json = {};
    std::optional<std::string> raw = {};  // instead of JSON
    bool is_repeat =
        false;  // AdminClient sent the order again, and an earlier attempt may have run

    bool is_ok() const { return status < 300; }
    std::string error_code() const { return json["error"]["code"].text(); }
    std::string error_text() const { return json["error"]["message"].text(); }
};
using ApiDone = std::function<void(const ApiAnswer&)>;

// `next` is a command that helps, if there is one.
ApiAnswer api_error(int status,
                    std::string_view code,
                    std::string_view message,
                    std::string_view next = "");
ApiAnswer api_error(const Status& status);
// The door is to ask at `leader` (HOST:PORT), or, without one, a little later.
ApiAnswer not_leader(const std::string& leader);
// `next`: the `after` of the next page; 0 at the end.
ApiAnswer api_list(const std::vector<Json>& items, uint64_t next = 0);

inline double as_ms(Nanos time) { return static_cast<double>(time / kMicrosecond) / 1e3; }
double as_mbps(double bytes_per_second);
double percent(uint64_t part, uint64_t all);

// Work that takes time. Paused work says why.
struct Progress {
    std::string_view kind;
    std::string_view state = "idle";  // running, paused, stuck, done
    std::string why = {};
    uint64_t done = 0, left = 0, bytes_left = 0;
    double per_second = 0, bytes_per_second = 0;
    Nanos started = 0;  // wall clock; 0 = never

    Json json() const;
};

}  // namespace lumeofs

// As LFS_ASSIGN, in a handler: an error is the answer, given to `done`.
#define LFS_OR_ANSWER_INNER(decl, expr, tmp)                \
    auto tmp = (expr);                                      \
    if (!tmp.is_ok()) return done(api_error(tmp.status())); \
    decl = std::move(tmp).value()
#define LFS_OR_ANSWER(decl, expr) \
    LFS_OR_ANSWER_INNER(decl, expr, LFS_CONCAT(lfs_result_, __COUNTER__))
