// SPDX-License-Identifier: Apache-2.0
#include "http/forward.h"

#include "common/base/words.h"
#include "common/prometheus/exposition.h"
#include "http/open_routes.h"
#include "http/owner_names.h"

namespace lumeofs::http {

extern const char kOpenApi[];  // docs/api/openapi.json, by CMakeLists.txt

namespace {

class Question final : public Exchange {
public:
    Question(Forward& forward,
             ApiRequest request,
             std::string uri,
             uint64_t announced,
             bool is_anonymous)
        : forward_(forward),
          request_(std::move(request)),
          uri_(std::move(uri)),
          announced_(announced),
          is_anonymous_(is_anonymous) {}

    std::optional<Reply> begin() override {
        if (announced_ <= kMaxArgumentBytes) return std::nullopt;
        return too_large();
    }
    // Stragglers ends a body that does not end by itself.
    void take(View body) override {
        if (body_.size() <= kMaxArgumentBytes) body_ += as_text(body);
    }
    Reply finish() override {
        if (body_.size() > kMaxArgumentBytes) return too_large();
        const Json fields = Json::parse(body_);
        if (!body_.empty() && !fields.is_object()) {
            return api_error(
                400, "bad_request", "the body must be a JSON object, such as {\"hours\":4}");
        }
        request_.arguments.merge(fields);
        if (is_anonymous_ && !is_open_to_local_users(request_)) return token_required();
        return forward_.ask(request_, uri_, is_anonymous_);
    }

private:
    static ApiAnswer too_large() {
        return api_error(
            413, "too_large", "the request body is limited to " + size_text(kMaxArgumentBytes));
    }

    Forward& forward_;
    ApiRequest request_;
    const std::string uri_;
    const uint64_t announced_;
    const bool is_anonymous_;
    std::string body_;
};

// The router of every release ends its message with "takes GET or POST".
Reply with_allowed_methods(const ApiAnswer& refusal) {
    const std::string text = refusal.error_text();
    const std::string methods = text.substr(std::min(text.size(), text.rfind(" takes ")));
    Reply reply(refusal);
    std::string& allowed = reply.headers["Allow"];
    for (const std::string_view method : {"GET", "POST", "PUT", "DELETE"}) {
        if (methods.find(method) == std::string::npos) continue;
        allowed.append(allowed.empty() ? "" : ", ").append(method == "GET" ? "GET, HEAD" : method);
    }
    return reply;
}

}  // namespace

std::unique_ptr<Exchange> Forward::exchange(ApiRequest request,
                                            std::string uri,
                                            const Header& header,
                                            bool is_anonymous) {
    const uint64_t announced = parse_number(header("Content-Length")).value_or(0);
    return std::make_unique<Question>(
        *this, std::move(request), std::move(uri), announced, is_anonymous);
}

ApiAnswer Forward::check(const std::string& token, const std::string& address) {
    const auto place = take_place(places_);
    if (!place) return api_error(429, "busy", "too many concurrent requests");
    const Json arguments = {{"token", token.substr(0, 200)}, {"address", address + ":0"}};
    return admin_.ask(admin_.metads()[0], {"POST", "/login/check", arguments});
}

Reply Forward::ask(const ApiRequest& given, const std::string& uri, bool is_anonymous) {
    if (given.path == "/openapi.json") {
        if (!given.is_order()) return {200, "application/json", kOpenApi};
        return with_allowed_methods(api_error(405, "wrong_method", "this page takes GET"));
    }
    const auto place = take_place(places_);
    if (!place) return api_error(429, "busy", "too many concurrent requests");
    ApiRequest request{given.method, given.path, {}, given.caller};
    for (const std::string& name : given.arguments.keys()) {
        if (name != "redirect" && name != "owner_names")
            request.arguments.set(name, given.arguments[name]);
    }
    const auto for_visitor = [&](ApiAnswer answer) {
        if (is_anonymous) answer.json = open_part(given, answer.json);
        if (given.arguments["owner_names"].flag()) add_owner_names(&answer.json);
        return answer;
    };
    const ApiAnswer own = for_visitor(admin_.ask(admin_.metads()[0], request));
    if (own.status == 405) return with_allowed_methods(own);
    if (request.path == "/metrics" && own.is_ok()) {
        return {200, "text/plain; version=0.0.4", exposition(own.json["items"].items())};
    }
    // A load balancer wants to know about this metad.
    if (own.error_code() != "no_leader" || request.path == "/raft/leader") return own;
    if (given.arguments["redirect"].flag()) {
        const std::string there =
            admin_.ask_leader({"GET", "/raft/leader"}, kSecond).json["http_address"].text();
        Reply moved(307, "text/plain", "");
        moved.headers["Location"] = (is_sealed ? "https://" : "http://") + there + uri;
        if (!there.empty()) return moved;
    }
    Json leader;
    const ApiAnswer answer = for_visitor(admin_.ask_leader(request, kElectionTimeoutMax, &leader));
    // By now this metad knows that nobody leads, and some questions have an answer for that.
    if (answer.error_code() == "no_leader" && !request.is_order()) {
        const ApiAnswer again = for_visitor(admin_.ask(admin_.metads()[0], request));
        if (again.error_code().empty()) return again;
    }
    Reply reply = answer.status == 405 ? with_allowed_methods(answer) : Reply(answer);
    if (!leader.is_null()) reply.headers["X-Lumeofs-Leader"] = leader["leader_id"].text();
    return reply;
}

}  // namespace lumeofs::http
