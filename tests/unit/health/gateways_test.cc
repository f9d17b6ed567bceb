// SPDX-License-Identifier: Apache-2.0
// S3 gateways in the status: dead, stopped, retired, and with an expiring certificate.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

struct GatewaySite : Site {
    GatewaySite() : Site(3, 3) {}

    void report_gateway(const char* url, const Json& more = {}) {
        const Json given = Json{{"host", "h4"}, {"url", url}, {"release", "1"}}.merge(more);
        REQUIRE(order({"POST", "/login/gateway", given}).is_ok());
    }
    int remove_gateway(const char* url) {
        return order({"DELETE", "/gateways", {{"host", "h4"}, {"url", url}}}).status;
    }
};

}  // namespace

TEST_CASE_FIXTURE(GatewaySite, "gateways: every leader reports a dead one until it is removed") {
    report_gateway("http://a");
    report_gateway("http://b");
    CHECK(remove_gateway("http://a") == 409);
    for (int i = 0; i < 6; ++i) {
        run_for(5 * kSecond);
        report_gateway("http://b");
    }
    CHECK(reports("gateway http://a on h4 does not respond"));
    CHECK(!reports("http://b"));
    CHECK(status()["health"].text() == "healthy");

    change_leader();
    CHECK(reports("gateway http://a on h4 does not respond"));
    CHECK(!reports("http://b"));
    CHECK(remove_gateway("") == 409);
    CHECK(remove_gateway("http://c") == 404);
    CHECK(remove_gateway("http://a") == 200);
    CHECK(!reports("GATEWAY_DOWN"));

    change_leader();
    CHECK(eventually([&] { return reports("gateway http://b on h4 does not respond"); }));
    CHECK(get("/gateways")["items"].items().size() == 1);
    report_gateway("http://b");
    CHECK(!reports("GATEWAY_DOWN"));
}

TEST_CASE_FIXTURE(GatewaySite, "gateways: one that has stopped cleanly has time to return") {
    report_gateway("http://a");
    report_gateway("http://a", {{"stopping", true}});
    run_for(kMinute);
    change_leader();
    run_for(kMinute);
    CHECK(get("/gateways")["items"].items().at(0)["state"].text() == "stopped");
    CHECK(!reports("GATEWAY_DOWN"));
    run_for(9 * kMinute);
    CHECK(reports("gateway http://a on h4 is stopped"));
}

TEST_CASE_FIXTURE(GatewaySite,
                  "gateways: an expiring certificate is reported until it is renewed") {
    const Nanos wall = static_cast<Nanos>(get("/status")["clock_ms"].number()) * kMillisecond;
    const auto ends_in = [&](Nanos time) {
        report_gateway("https://a", {{"certificate_expiry_seconds", (wall + time) / kSecond}});
    };
    ends_in(kDay);
    CHECK(reports("CERTIFICATE_EXPIRING"));
    CHECK(reports("certificate of gateway https://a on h4"));
    CHECK(get("/metrics").compact().find("gateway https://a on h4") != std::string::npos);
    ends_in(-kSecond);
    CHECK(reports("CERTIFICATE_EXPIRED"));
    ends_in(90 * kDay);
    CHECK(!reports("CERTIFICATE_"));
}

}  // namespace lumeofs::client_test
