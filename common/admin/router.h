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
    // Is told of each order before it is carried out. The result is told what came of
    // it. `what` and `request.caller` are fit for a log.
    using Noted = std::function<void(const std::string& result)>;
    using Note = std::function<Noted(const ApiRequest& request, const std::string& what)>;

    explicit Router(Note note);
    Router(const Router&) = delete;
    Router& operator=(const Router&) = delete;

    std::function<std::string(uint64_t credential)> name_of_key = [](uint64_t credential) {
        return "key " + std::to_string(credential);
    };

    // Admits a caller whose role lacks the route's right. The handler must confine the request.
    std::function<bool(const ApiRequest&, std::string_view route)> is_delegated;

    // Its routes about one volume take the argument `volume`, and get it in ApiRequest::volume.
    bool has_volumes = false;

    // `route` is a literal: "METHOD /path/*/more ARGUMENT ARGUMENT…".
    void add(std::string_view route, Right right, Handler handler);
    void on_request(const RpcRequest& request, const RpcPeer& from);
    void answer(ApiRequest request, const ApiDone& done);

private:
    struct Route {
        std::string_view text;
        std::vector<std::string_view> words;  // method, pattern, arguments
        Right right;
        Handler handler;
    };
    void run(const Route& route, const ApiRequest& request, const ApiDone& done);

    const Note note_;
    std::vector<Route> routes_;
};

}  // namespace lumeofs
