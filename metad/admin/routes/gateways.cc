// SPDX-License-Identifier: Apache-2.0
// The S3 gateways: their reports, their list, and the removal of a retired one.
#include "common/base/text.h"
#include "metad/admin/routes.h"

namespace lumeofs::metad {

void note_gateway(Office& at, const ApiRequest& request, const ApiDone& done) {
    const wire::CredentialT* key = at.leader.state.credential(request.from.login.credential);
    if (request.from.login.is_set() && !(key && key->gateway))
        return done(api_error(Status(Errc::acces, "this needs a gateway key")));
    at.health.gateways().note(request.arguments);
    done({200, Json::object()});
}

void list_gateways(Office& at, const ApiRequest&, const ApiDone& done) {
    done(api_list(at.health.gateways().list()));
}

void remove_gateway(Office& at, const ApiRequest& request, const ApiDone& done) {
    const std::string host = request.arguments["host"].text();
    const std::string url = request.arguments["url"].text();
    const auto refuse = [&done](int status, const char* code, const std::string& why) {
        done(api_error(status, code, why, "lumeofs gateway list"));
    };
    if (host.empty()) return refuse(400, "bad_request", "the gateway's host is required");
    std::vector<GatewayFacts> named = at.health.gateways().facts();
    std::erase_if(named, [&](const GatewayFacts& one) {
        return one.host != host || (!url.empty() && one.url != url);
    });
    if (named.empty()) {
        return refuse(404,
                      "not_found",
                      fmt::format("there is no gateway {}on {}",
                                  url.empty() ? "" : excerpt(url, 300) + " ",
                                  excerpt(host)));
    }
    if (named.size() > 1)
        return refuse(409, "conflict", host + " has several gateways: give the URL too");
    const std::string name = named[0].name();
    if (named[0].is_online()) return refuse(409, "conflict", name + " is online: stop it first");
    at.health.gateways().remove(named[0], on_success(done, [=] {
                                    done({200, {{"message", name + " is removed"}}});
                                }));
}

}  // namespace lumeofs::metad
