// SPDX-License-Identifier: Apache-2.0
// Site: three real metads and their simulated peers on one loop.
// The main thread calls the methods that wait. Everything else is used on the loop.
#pragma once

#include <deque>

#include "bench/leader_scale/fill.h"
#include "bench/leader_scale/peers.h"
#include "bench/leader_scale/timed_loop.h"
#include "common/admin/api.h"
#include "common/env/posix_file_system.h"
#include "common/rpc/inproc_transport.h"
#include "metad/server.h"

namespace lumeofs::leader_scale {

class Site {
public:
    struct Metad {
        Metad(RealLoop& shared, const std::shared_ptr<InprocNetwork>& network)
            : loop(shared), transport(loop, network) {}
        TimedLoop loop;
        InprocTransport transport;
        PosixFileSystem fs;
        std::unique_ptr<metad::MetadServer> server;
    };

    Site(const std::string& dir, uint64_t chunks);
    ~Site() { loop.stop(); }

    // These wait, and end the program after two minutes.
    void await(const std::string& what, const std::function<void(Task done)>& begin);
    void until(const std::string& what, const std::function<bool()>& holds);
    void run_for(Nanos time);
    void order(const ApiRequest& request);
    void add_chunkd(const std::vector<ChunkId>& held);
    void grow_sessions_to(size_t count);
    Metad& leader();

    const Contents contents;
    RealLoop loop;
    const std::shared_ptr<InprocNetwork> network = std::make_shared<InprocNetwork>();
    InprocTransport transport{loop, network};
    std::deque<Metad> metads;
    std::deque<Chunkd> chunkds;
    std::deque<Session> sessions;
    std::function<void(const wire::OrderT&)> on_fill;

private:
    void start_metad(const std::string& dir);
    size_t leader_index();
};

}  // namespace lumeofs::leader_scale
