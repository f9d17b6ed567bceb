// SPDX-License-Identifier: Apache-2.0
// Two simulated clusters, of which B mirrors A. single-thread.
#pragma once

#include "mirror/reunion.h"
#include "mirror/rounds.h"
#include "tests/unit/restore/restored_cluster.h"

namespace lumeofs::client_test {

using wire::MirrorRole;

struct MirroredSite : RestoredCluster {
    using RestoredCluster::RestoredCluster;

    wire::MirrorStateT mirror() { return state().mirror(); }
    ApiAnswer command(const std::string& verb, const Json& arguments = {}) {
        return cluster.admin({"POST", "/mirrors/default/" + verb, arguments});
    }
    std::string trouble() { return order({"GET", "/mirrors/default"})["why"].text(); }
    ClientOptions options() const {
        ClientOptions of_daemon;
        of_daemon.metads = cluster.metads();
        of_daemon.mount_path = wire::kMirrorSessionName;
        return of_daemon;
    }

    TestClient host{cluster, 8};
    mirror::Site site{host.loop, *host.transport, Prng(5), options()};
};

struct SitePair {
    explicit SitePair(void (*prepare_follower)(MirroredSite&) = nullptr, size_t metads_of_b = 1)
        : b(3, Cluster::kChunkds, metads_of_b) {
        if (prepare_follower) prepare_follower(b);
        a.put("file", pattern(1, 50'000));
        REQUIRE(line.wait_until_up(a.site, kMinute).is_ok());
        REQUIRE(line.wait_until_up(b.site, kMinute).is_ok());
        REQUIRE(mirror::pair_sites(line, 77, kSecond).is_ok());
        catch_up(b);
    }

    void await(const std::function<void(Task)>& start) {
        bool is_done = false;
        b.host.loop.post([&] { start([&is_done] { is_done = true; }); });
        while (!is_done) {
            (a.cluster.now() < b.cluster.now() ? a : b).cluster.run_for(2 * kMillisecond);
        }
        if (between_requests) between_requests();
    }
    void mirror_until(const std::function<bool()>& is_true) {
        const Nanos end = std::max(a.cluster.now(), b.cluster.now()) + 3 * kMinute;
        for (; !is_true(); rounds.make_one()) REQUIRE_MESSAGE(b.cluster.now() < end, b.trouble());
    }
    void catch_up(MirroredSite& follower) {
        MirroredSite& primary = &follower == &a ? b : a;
        const Nanos last_change = primary.state().last_now_ns();
        mirror_until([&] { return primary.mirror().common.taken_ns() > last_change; });
        follower.check_tables();
    }
    void await_trouble(const char* text) {
        mirror_until([&] { return b.trouble().find(text) != std::string::npos; });
    }
    metad::ChunkRow coded_file() {  // "large", at the secondary
        b.order({"PUT", "/policy", {{"path", "/"}, {"policy", "ec:2+1,cold=0"}}});
        const InodeId file = a.put("large", pattern(2, 2 << 20));
        catch_up(b);
        mirror_until([&] { return b.state().chunk_at(file, 0).value().is_coded(); });
        return b.state().chunk_at(file, 0).value();
    }
    void split() {
        REQUIRE(b.command("promote", {{"force", true}, {"anyway", true}}).is_ok());
        mirror_until([&] { return a.mirror().role == MirrorRole::deposed; });
    }
    std::string reunite(mirror::Reunion what) {
        std::string said;
        const Status status = mirror::reunite(line, what, [&](const std::string& text) {
            said += text + "\n";
            return true;
        });
        REQUIRE_MESSAGE(status.is_ok(), status.to_string());
        return said;
    }

    MirroredSite a{2}, b;
    Task between_requests;
    mirror::Line line{b.host.loop, [this](const auto& start) { await(start); }, b.site, a.site};
    mirror::Rounds rounds{line, 1, "host"};
};

}  // namespace lumeofs::client_test
