// SPDX-License-Identifier: Apache-2.0
#include "common/admin/process_routes.h"

#include "common/base/log.h"
#include "common/env/profiler.h"

namespace lumeofs {
namespace {

void take_profile(Loop& loop, const ApiRequest& request, const ApiDone& done) {
    const auto seconds = request.number("seconds", 30, 1, 300);
    const Status begun = seconds ? begin_cpu_profile() : seconds.status();
    if (!begun.is_ok()) return done(api_error(begun));
    loop.after(static_cast<Nanos>(*seconds) * kSecond, [done] {
        done({200, {}, end_cpu_profile()});
    });
}

void try_link(Loop& loop, Transport& transport, const ApiRequest& request, const ApiDone& done) {
    const std::string address = request.arguments["address"].text();
    if (address.find(':') == std::string::npos) {
        return done(api_error(400, "bad_request", "address must be HOST:PORT of a daemon"));
    }
    Hello hello;
    hello.role = Role::admin;
    const Nanos began = loop.now();
    auto dialled = [&loop, began, done](const Result<std::shared_ptr<Link>>& link) {
        if (link) (*link)->close();
        done({200,
              {{"reached", link.is_ok()},
               {"why", link ? Json() : Json(link.status().to_string())},
               {"duration_ms", as_ms(loop.now() - began)}}});
    };
    transport.connect(address, hello, began + kRpcTimeout, std::move(dialled));
}

}  // namespace

Json process_json(const std::string& name, const Loop& loop, const HttpCompanion* http) {
    return {{"id", name},
            {"release", LUMEO_VERSION},
            {"clock_ms", loop.wall_now() / kMillisecond},
            {"debug_log", log_enabled(LogLevel::debug)},
            {"http_address", Json::unless_empty(http ? http->address() : "")},
            {"http_trouble", Json::unless_empty(http ? http->trouble() : "")}};
}

void add_process_routes(Router& router, Loop& loop, Transport& transport) {
    router.add("GET /debug/pprof/profile seconds",
               Right::operate,
               [&loop](const ApiRequest& request, const ApiDone& done) {
                   take_profile(loop, request, done);
               });
    router.add("GET /debug/pprof/heap", Right::operate, [](const ApiRequest&, const ApiDone& done) {
        const auto profile = heap_profile();
        done(profile ? ApiAnswer{200, {}, *profile} : api_error(profile.status()));
    });
    router.add("GET /debug/link address",
               Right::operate,
               [&](const ApiRequest& request, const ApiDone& done) {
                   try_link(loop, transport, request, done);
               });
}

}  // namespace lumeofs
