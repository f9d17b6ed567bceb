// SPDX-License-Identifier: Apache-2.0
#include "bench/leader_scale/site.h"

#include <fmt/format.h>

#include <condition_variable>
#include <cstdio>
#include <mutex>

#include "common/admin/router.h"
#include "metad/service/metad_service.h"

namespace lumeofs::leader_scale {

[[noreturn]] static void fail(const std::string& why) {
    std::fprintf(stderr, "leader_scale: %s\n", why.c_str());
    std::_Exit(2);
}

Site::Site(const std::string& dir, uint64_t chunks) : contents(fill(dir, chunks)) {
    while (metads.size() < kMetads) loop.run_and_wait([&] { start_metad(dir); });
    for (const std::vector<ChunkId>& held : contents.held) add_chunkd(held);
}

void Site::start_metad(const std::string& dir) {
    Metad& one = metads.emplace_back(loop, network);
    const uint64_t number = metads.size();
    metad::MetadConfig config;
    config.node_id = NodeId{number};
    config.address = fmt::format("10.0.1.{}", number);
    config.data_dir = fmt::format("{}/master-{}", dir, number);
    for (uint64_t i = 1; i <= kMetads; ++i)
        config.peers.push_back({NodeId{i}, fmt::format("10.0.1.{}:9100", i)});
    const auto failed = [](const Status& why) { fail(why.to_string()); };
    const metad::MetadEnv env{
        one.loop, one.fs, one.transport, number, "", false, failed, failed, &one.loop};
    one.server = std::make_unique<metad::MetadServer>(env, config);
    if (const Status started = one.server->start(); !started.is_ok()) failed(started);
}

void Site::await(const std::string& what, const std::function<void(Task)>& begin) {
    std::mutex mutex;
    std::condition_variable ended;
    bool has_ended = false;
    loop.run_and_wait([&] {
        begin([&] {
            const std::lock_guard lock(mutex);
            has_ended = true;
            ended.notify_one();
        });
    });
    std::unique_lock lock(mutex);
    if (!ended.wait_for(lock, std::chrono::minutes(2), [&] { return has_ended; }))
        fail("timed out waiting for " + what);
}

void Site::until(const std::string& what, const std::function<bool()>& holds) {
    Timer poll(loop);
    await(what, [&](const Task& done) {
        if (holds()) return done();
        poll.repeat(5 * kMillisecond, [&, done] {
            if (!holds()) return;
            poll.stop();
            done();
        });
    });
}

void Site::run_for(Nanos time) {
    await("a timer", [&](const Task& done) { loop.after(time, done); });
}

size_t Site::leader_index() {
    size_t at = 0;
    until("a leader", [&] {
        for (at = 0; at < kMetads; ++at) {
            if (metads[at].server->service().leading()) return true;
        }
        return false;
    });
    return at;
}

Site::Metad& Site::leader() { return metads[leader_index()]; }

void Site::order(const ApiRequest& request) {
    Metad& asked = leader();
    await(request.path, [&](const Task& done) {
        asked.loop.post([&asked, request, done] {
            asked.server->admin().answer(request, [request, done](const ApiAnswer& answer) {
                if (!answer.is_ok()) fail(request.path + ": " + answer.error_text());
                done();
            });
        });
    });
}

void Site::add_chunkd(const std::vector<ChunkId>& held) {
    const size_t at = leader_index();
    loop.run_and_wait([&] {
        Chunkd& one = chunkds.emplace_back(
            loop, kFirstChunkd + chunkds.size(), held, 2 * contents.held[0].size());
        one.on_fill = [this](const wire::OrderT& given) {
            if (on_fill) on_fill(given);
        };
        one.connect(transport, Role::chunkd, at);
    });
    until("a chunkd's lease", [&] { return chunkds.back().has_lease; });
}

void Site::grow_sessions_to(size_t count) {
    while (sessions.size() < count) {
        const size_t at = leader_index();
        loop.run_and_wait([&] {
            for (int i = 0; i < 10; ++i)
                sessions.emplace_back(loop, sessions.size() + 1)
                    .connect(transport, Role::client, at);
        });
        until("a session", [&] { return sessions.back().attached_at != 0; });
    }
}

}  // namespace lumeofs::leader_scale
