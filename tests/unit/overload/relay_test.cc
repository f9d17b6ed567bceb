// SPDX-License-Identifier: Apache-2.0
// Payloads that members pass on to each other (chunkd/replication/copies/relay.h).
#include "common/auth/one_time_seal.h"
#include "common/wire/codec.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a primary sends most of a stream once, and all of it if relaying fails") {
    bool broken = false;
    SUBCASE("working") {}
    SUBCASE("broken") { broken = true; }
    Streams streams({1, 1, 32 * kMiB, 25'000'000});
    std::map<sim::ProcessId, uint64_t> sent;
    uint64_t relayed = 0;
    streams.cluster.network.inspect = [&](sim::ProcessId from, sim::ProcessId, const Frame& frame) {
        if (frame.kind != FrameKind::request || Method{frame.method} != Method::replicate)
            return sim::Fate();
        const bool is_relayed = wire::decode<wire::Replicate>(frame.body)->payload_only;
        sent[from] += frame.payload.size();
        relayed += is_relayed ? 1 : 0;
        return sim::Fate{.lost = broken && is_relayed};
    };
    streams.start_writing();
    streams.finish();
    CHECK(relayed > 0);
    for (const auto& [node, bytes] : sent) CHECK((broken || bytes <= 35 * kMiB));
    CHECK(streams.reconfigured_chunks() == 0);
    streams.start_reading();
    streams.finish();
}

TEST_CASE("with keys, a member takes a relayed payload only under its seal (W2)") {
    bool altered = false;
    SUBCASE("genuine") {}
    SUBCASE("altered") { altered = true; }
    Streams streams({1, 1, 16 * kMiB, 25'000'000, 0, true});
    streams.cluster.run_for(3 * kSecond);  // until the chunkds know each other
    uint64_t relayed = 0, refused = 0;
    streams.cluster.network.inspect = [&](sim::ProcessId, sim::ProcessId, Frame& frame) {
        if (Method{frame.method} != Method::replicate) return sim::Fate();
        if (frame.kind == FrameKind::reply) {
            if (as_text(frame.body).find("does not match its seal") != std::string::npos) ++refused;
        } else if (wire::decode<wire::Replicate>(frame.body)->payload_only) {
            ++relayed;
            frame.payload = Buffer::copy_of(frame.payload.view());
            if (altered) frame.payload.mutable_data()[7] ^= 1;
        }
        return sim::Fate();
    };
    streams.start_writing();
    streams.finish();
    CHECK((altered ? relayed > 0 : relayed == 15));  // the first write goes directly
    CHECK((refused > 0) == altered);
    CHECK(streams.reconfigured_chunks() == 0);
    streams.start_reading();
    streams.finish();
}

TEST_CASE("a seal fits only its own payload") {
    Bytes payload = pattern(1, 300'000);
    const Bytes seal = auth::one_time_seal(payload);
    CHECK(auth::fits_seal(payload, seal));
    CHECK(seal != auth::one_time_seal(payload));
    CHECK(!auth::fits_seal(payload, {}));
    payload.back() ^= 1;
    CHECK(!auth::fits_seal(payload, seal));
}

}  // namespace
}  // namespace lumeofs::client_test
