// SPDX-License-Identifier: Apache-2.0
// A cluster with keys, and callers who do not keep to the protocol. single-thread.
#pragma once

#include "common/auth/keyrings.h"
#include "common/rpc/peer.h"
#include "common/wire/codec.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

struct Locked : Cluster {
    explicit Locked(uint64_t seed = 1, size_t metads = 1)
        : Cluster({.metads = metads, .chunkds = 4, .clients = 0, .alike = true, .keys = true},
                  seed) {}

    auth::Token token(const Json& arguments) { return servers().make_token(arguments); }
    ApiAnswer order(const ApiRequest& request) { return servers().order(request); }
    bool reports(std::string_view text) {
        return order({"GET", "/cluster/status"}).json["problems"].compact().find(text) !=
               std::string::npos;
    }
    // Started.
    std::unique_ptr<TestClient> mount(const auth::Token& key, ClientOptions options = {});
    std::string address_of(uint64_t chunkd) { return servers().of(chunkd)->chunkd->address(); }
};

// He has a true key, and sends what he likes.
class Intruder {
public:
    Intruder(Locked& cluster, const auth::Token& key, NodeId chunkd = {});
    ~Intruder();

    // The refusal of the login, or the reply.
    RpcReply call(const std::string& address, Method method, Bytes body, Buffer payload = {});
    ApiAnswer api(const std::string& address,
                  const std::string& method,
                  const std::string& path,
                  const Json& arguments = Json::object());
    std::string leader() { return cluster_.metads()[cluster_.leader()]; }
    void hang_up();

    // Opens and attaches a session; then he has tickets.
    Errc enter();
    template <typename Op>
    wire::MetaReplyT tell(Op op) {
        wire::SessionRequestT request;
        request.session = session;
        request.op.Set(std::move(op));
        return to_leader(Method::session, wire::encode<wire::SessionRequest>(request));
    }
    template <typename Op>
    wire::MetaReplyT ask(Op op, uint64_t view = 0) {
        wire::QueryT query;
        query.session = session;
        query.view = view;
        query.caller = std::make_unique<wire::CallerT>(caller);
        query.op.Set(std::move(op));
        return to_leader(Method::query, wire::encode<wire::Query>(query));
    }
    template <typename Op>
    wire::MetaReplyT change(Op op) {
        wire::MutationT mutation;
        mutation.op.Set(std::move(op));
        return send(mutation);
    }
    wire::MetaReplyT send(wire::MutationT mutation);

    Errc read(uint64_t chunkd, const wire::ChunkGrantT& grant, uint64_t length = 1);
    Errc write(const wire::ChunkGrantT& grant, uint64_t offset = 0);  // a byte, at the primary

    const std::shared_ptr<auth::TokenKeys> keys;
    uint64_t session = 0, writer = 0, sequence = 0;
    wire::CallerT caller;  // root, who asks for no check

private:
    wire::MetaReplyT to_leader(Method method, Bytes body);

    Locked& cluster_;
    const sim::ProcessId id_;
    sim::ClockSkew skew_;
    sim::SimLoop loop_;
    const std::unique_ptr<Transport> transport_;
    std::map<std::string, std::shared_ptr<RpcPeer>> peers_;
};

inline Errc errc_of(const wire::MetaReplyT& reply) { return static_cast<Errc>(reply.errc); }

// A table of the wire with these fields set.
template <typename T>
T with(const std::function<void(T&)>& fill) {
    T table;
    fill(table);
    return table;
}
template <typename T>
T about(InodeId ino) {
    return with<T>([ino](T& op) { op.ino = ino.value; });
}

InodeId made_directory(TestClient& client, InodeId parent, const std::string& name, uint32_t mode);
// Of so many bytes, and committed.
InodeId made_file(
    TestClient& client, InodeId parent, const std::string& name, uint32_t mode, uint64_t size = 9);

}  // namespace lumeofs::client_test
