// SPDX-License-Identifier: Apache-2.0
// Router: the door of a daemon for Method::admin. It finds the route of a request, refuses
// arguments that the route does not know, and sends the answer. `GET /routes` lists the table.
// single-thread: the loop.
#pragma once

#include "common/admin/api.h"
#include "common/rpc/peer.h"

namespace lumeofs {

class Router {
public:
    using Handler = std::function<void(const ApiRequest&, const ApiDone&)>;
    using Note = std::function<void(const std::string& line)>;

    // `note` is told of each order: what, from whom, and what came of it.
    explicit Router(Note note);
    Router(const Router&) = delete;
    Router& operator=(const Router&) = delete;

    // `route` is a literal: "METHOD /path/*/more ARGUMENT ARGUMENT…".
    void add(std::string_view route, Right right, Handler handler);
    // A caller that is no administrator is a mount, and may ask for the status alone.
    void on_request(const RpcRequest& request, const RpcPeer& from);
    void answer(ApiRequest request, const ApiDone& done);

private:
    struct Route {
        std::string_view text;
        std::vector<std::string_view> words;  // method, pattern, arguments
        Handler handler;
    };
    void run(const Route& route, const ApiRequest& request, const ApiDone& done);

    const Note note_;
    std::vector<Route> routes_;
};

}  // namespace lumeofs
