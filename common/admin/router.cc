// SPDX-License-Identifier: Apache-2.0
#include "common/admin/router.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/frame.h"
#include "common/wire/messages.h"

namespace lumeofs {
namespace {

// The word that stands for the *, or "" if the pattern has none.
std::optional<std::string_view> match(std::string_view pattern, std::string_view path) {
    const size_t star = pattern.find('*');
    if (star == std::string_view::npos) {
        return pattern == path ? std::optional<std::string_view>("") : std::nullopt;
    }
    if (path.size() < pattern.size() || !path.starts_with(pattern.substr(0, star)) ||
        !path.ends_with(pattern.substr(star + 1))) {
        return std::nullopt;
    }
    const std::string_view subject = path.substr(star, path.size() - pattern.size() + 1);
    if (subject.find('/') != std::string_view::npos) return std::nullopt;
    return subject;
}

// A stranger's words must neither fill a log nor forge a line of it.
std::string tamed(const std::string& text) { return excerpt(unicode_to_bytes(text), 200); }

void take_volume(ApiRequest* request) {
    const Json given = std::exchange(request->arguments, {});
    request->volume = given["volume"].text();
    for (const std::string& key : given.keys()) {
        if (key != "volume") request->arguments.set(key, given[key]);
    }
}

}  // namespace

Router::Router(Note note) : note_(std::move(note)) {
    add("GET /routes", Right::view, [this](const ApiRequest&, const ApiDone& done) {
        std::vector<Json> items;
        for (const Route& route : routes_) {
            if (!ApiRequest{"", std::string(route.words[1])}.is_about_login())
                items.emplace_back(route.text);
        }
        done(api_list(items));
    });
}

void Router::add(std::string_view route, Right right, Handler handler) {
    std::vector<std::string_view> words;
    for (std::string_view rest = route; !rest.empty();) words.push_back(take_until(rest, ' '));
    const ApiRequest sample{std::string(words[0]), std::string(words[1])};
    LFS_ASSERT(sample.is_about_login() || sample.needs_more_than_view() == (right > Right::view));
    routes_.push_back({route, std::move(words), right, std::move(handler)});
}

void Router::on_request(const RpcRequest& request, const RpcPeer& from) {
    if (request.body.size() > 2 * kMaxArgumentBytes) {
        return request.responder.reply(
            Status(Errc::toobig,
                   fmt::format("the request is too long: it has {}, and the limit is {}",
                               size_text(request.body.size()),
                               size_text(2 * kMaxArgumentBytes))));
    }
    const auto message = wire::decode<wire::AdminRequest>(request.body);
    if (!message) return request.responder.reply(message.status());
    // With keys only the daemons themselves speak for others.
    const Login& login = from.hello().login;
    const std::string who = login.credential != 0     ? name_of_key(login.credential)
                            : message->caller.empty() ? from.address()
                                                      : message->caller;
    ApiRequest asked{message->method,
                     message->path,
                     Json::parse(message->arguments),
                     tamed(who),
                     "",
                     from.hello(),
                     from.address()};
    asked.is_awaited = [caller = from.weak_from_this()] {
        const auto peer = caller.lock();
        return peer && peer->is_open();
    };
    answer(std::move(asked), [responder = request.responder](const ApiAnswer& answer) {
        wire::AdminReplyT reply;
        reply.status = static_cast<uint16_t>(answer.status);
        reply.raw = answer.raw.has_value();
        const std::string payload = answer.raw ? *answer.raw : answer.json.compact();
        responder.reply_ok(wire::encode<wire::AdminReply>(reply),
                           Buffer::copy_of(as_view(payload)));
    });
}

void Router::answer(ApiRequest request, const ApiDone& done) {
    std::vector<std::string_view> methods;
    for (const Route& route : routes_) {
        const auto subject = match(route.words[1], request.path);
        if (!subject) continue;
        methods.push_back(route.words[0]);
        if (route.words[0] != request.method) continue;
        request.subject = *subject;
        if (has_volumes && request.is_about_one_volume()) take_volume(&request);
        return run(route, request, done);
    }
    if (methods.empty()) {
        return done(api_error(
            404, "not_found", "this daemon has no " + request.path, "lumeofs api GET /routes"));
    }
    done(api_error(
        405, "wrong_method", fmt::format("{} takes {}", request.path, fmt::join(methods, " or "))));
}

void Router::run(const Route& route, const ApiRequest& request, const ApiDone& done) {
    const std::span known(route.words.begin() + 2, route.words.end());
    for (const std::string& key : request.arguments.keys()) {
        if (std::find(known.begin(), known.end(), key) != known.end()) continue;
        return done(api_error(400,
                              "bad_request",
                              fmt::format("{} has no argument '{}'; it takes {}{}",
                                          request.path,
                                          key,
                                          known.empty() ? "none" : "",
                                          fmt::join(known, ", "))));
    }
    if (right_of(request.from.role) < route.right &&
        !(is_delegated && is_delegated(request, route.text))) {
        const std::string_view role = role_name(request.from.role);
        return done(
            api_error(403,
                      "forbidden",
                      fmt::format("{} is not permitted for the role {}: use an administrator's key",
                                  request.path,
                                  role)));
    }
    if (!request.is_order() || request.is_about_login()) return route.handler(request, done);
    const bool bare = request.arguments.keys().empty();
    const std::string order = tamed(fmt::format("{} {}{}{}",
                                                request.method,
                                                request.path,
                                                request.volume.empty() ? "" : " @" + request.volume,
                                                bare ? "" : " " + request.arguments.compact()));
    route.handler(request, [noted = note_(request, order), done](const ApiAnswer& answer) {
        noted(answer.is_ok() ? "ok" : answer.error_code());
        done(answer);
    });
}

}  // namespace lumeofs
