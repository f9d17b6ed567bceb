// SPDX-License-Identifier: Apache-2.0
#include "common/admin/process_routes.h"

#include "common/base/log.h"
#include "common/env/boot_id.h"
#include "common/env/daemon.h"
#include "common/env/profiler.h"
#include "common/env/restart.h"

namespace lumeofs {
namespace {

constexpr Nanos kAnswerLeaves = 50 * kMillisecond;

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
               {"no_answer", link.code() == Errc::timeout || link.code() == Errc::disconnected},
               {"duration_ms", as_ms(loop.now() - began)}}});
    };
    transport.connect(address, hello, began + kRpcTimeout, std::move(dialled));
}

Json release_json(const Release& release) {
    return {{"release", release.name},
            {"oldest_format", release.oldest_format},
            {"newest_format", release.newest_format}};
}

Json running_json(const std::string& name) {
    return Json{{"id", name}}
        .merge(release_json(own_release()))
        .merge({{"start", std::to_string(start_id())}, {"restart_needed", is_program_replaced()}});
}

void tell_release(Loop& loop, const std::string& name, const ApiDone& done) {
    find_installed(loop, [name, done](const Result<Release>& found) {
        done({200,
              running_json(name).merge(
                  {{"installed", found ? release_json(*found) : Json()},
                   {"trouble", found ? Json() : Json(found.status().text())}})});
    });
}

// With `start` the order may be given twice: only that start ends.
void restart(Loop& loop, const ApiRequest& request, const ApiDone& done) {
    if (start_id() == 0)
        return done(api_error(409, "conflict", "this daemon has no process of its own"));
    const Json start = request.arguments["start"];
    if (!start.is_null() && start.text() != std::to_string(start_id()))
        return done({200, {{"message", "the server has already restarted"}}});
    find_installed(loop, [&loop, done](const Result<Release>& found) {
        if (!found) return done(api_error(409, "conflict", found.status().text()));
        check_installed_config(loop, [&loop, done, release = found->name](const Status& checked) {
            if (!checked.is_ok()) return done(api_error(409, "conflict", checked.text()));
            done({202, {{"message", "restarting as release " + release}}});
            loop.after(kAnswerLeaves, ask_for_restart);
        });
    });
}

}  // namespace

Json process_json(const std::string& name,
                  const Loop& loop,
                  const Transport& transport,
                  const HttpCompanion* http) {
    const std::vector<std::string> black_holes = transport.black_holes();
    const Nanos expiry = http ? http->certificate_expiry() : 0;
    return running_json(name).merge(
        {{"clock_ms", loop.wall_now() / kMillisecond},
         {"host_name", start_id() == 0 ? Json() : Json(host_name())},  // 0: in a simulation
         {"boot_id", start_id() == 0 ? Json() : Json::unless_empty(kernel_boot_id())},
         {"debug_log", log_enabled(LogLevel::debug)},
         {"certificate_expiry_seconds", expiry == 0 ? Json() : Json(expiry / kSecond)},
         {"black_holes", std::vector<Json>(black_holes.begin(), black_holes.end())},
         {"http_address", Json::unless_empty(http ? http->address() : "")},
         {"http_trouble", Json::unless_empty(http ? http->trouble() : "")}});
}

void add_process_routes(Router& router, const std::string& name, Loop& loop, Transport& transport) {
    router.add("GET /release", Right::view, [name, &loop](const ApiRequest&, const ApiDone& done) {
        tell_release(loop, name, done);
    });
    router.add(
        "POST /restart start",
        Right::admin,
        [&loop](const ApiRequest& request, const ApiDone& done) { restart(loop, request, done); });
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
