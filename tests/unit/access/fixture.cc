// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/access/fixture.h"

#include "common/wire/pieces.h"

namespace lumeofs::client_test {

std::unique_ptr<TestClient> Locked::mount(const auth::Token& key, ClientOptions options) {
    options.keys = std::make_shared<auth::TokenKeys>(auth::Tokens{key});
    options.subdir_is_in_export = true;
    auto client = std::make_unique<TestClient>(*this, last_client, options);
    client->start();
    return client;
}

Intruder::Intruder(Locked& cluster, const auth::Token& key, NodeId chunkd)
    : keys(std::make_shared<auth::TokenKeys>(auth::Tokens{key}, chunkd)),
      cluster_(cluster),
      id_(++cluster.last_client),
      loop_(cluster.world, id_, skew_),
      transport_(cluster.network.transport(id_, loop_)) {
    cluster.network.keys[id_] = keys;
    cluster.network.inspect = nullptr;  // Traffic expects messages that make sense
}

Intruder::~Intruder() {
    cluster_.network.process_died(id_, false);
    peers_.clear();
    loop_.kill();
}

void Intruder::hang_up() {
    for (const auto& [address, peer] : std::exchange(peers_, {})) {
        if (peer) peer->close();
    }
}

RpcReply Intruder::call(const std::string& address, Method method, Bytes body, Buffer payload) {
    std::optional<RpcReply> reply;
    std::shared_ptr<RpcPeer>& peer = peers_[address];
    const auto send = [&] {
        peer->call(static_cast<uint16_t>(method), body, payload, 20 * kSecond, [&](RpcReply got) {
            reply = std::move(got);
        });
    };
    loop_.post([&] {
        if (peer && peer->is_open()) return send();
        transport_->connect(address, {}, loop_.now() + kSecond, [&](const auto& link) {
            if (!link) return void(reply = RpcReply{link.status(), {}, {}});
            peer = RpcPeer::create(loop_, *link, {});
            send();
        });
    });
    REQUIRE(cluster_.run_until([&] { return reply.has_value(); }));
    return *reply;
}

ApiAnswer Intruder::api(const std::string& address,
                        const std::string& method,
                        const std::string& path,
                        const Json& arguments) {
    wire::AdminRequestT request;
    request.method = method;
    request.path = path;
    request.arguments = arguments.compact();
    const RpcReply reply = call(address, Method::admin, wire::encode<wire::AdminRequest>(request));
    if (!reply.status.is_ok()) return api_error(401, "login", reply.status.text());
    const auto head = wire::decode<wire::AdminReply>(reply.body);
    const std::string text(as_text(reply.payload.view()));
    return head->raw ? ApiAnswer{head->status, {}, text}
                     : ApiAnswer{head->status, Json::parse(text)};
}

wire::MetaReplyT Intruder::to_leader(Method method, Bytes body) {
    const RpcReply reply = call(leader(), method, std::move(body));
    if (reply.status.is_ok()) return *wire::decode<wire::MetaReply>(reply.body);
    wire::MetaReplyT refusal;
    refusal.errc = static_cast<uint16_t>(reply.status.code());
    refusal.text = reply.status.text();
    return refusal;
}

Errc Intruder::enter() {
    wire::OpenSessionT open;
    open.client_id_low = id_;
    const wire::MetaReplyT opened = tell(open);
    if (opened.errc != 0) return errc_of(opened);
    session = opened.session;
    const wire::MetaReplyT attached = tell(with<wire::AttachT>([](auto& op) { op.number = 1; }));
    if (attached.keys) keys->take(*attached.keys);
    writer = attached.writer;
    return errc_of(attached);
}

wire::MetaReplyT Intruder::send(wire::MutationT mutation) {
    mutation.session = session;
    mutation.sequence = ++sequence;
    mutation.caller = std::make_unique<wire::CallerT>(caller);
    return to_leader(Method::mutation, wire::encode<wire::Mutation>(mutation));
}

namespace {

Errc chunk_errc_of(const RpcReply& reply) {
    if (!reply.status.is_ok()) return reply.status.code();
    return static_cast<Errc>(wire::decode<wire::ChunkReply>(reply.body)->errc);
}

}  // namespace

Errc Intruder::read(uint64_t chunkd, const wire::ChunkGrantT& grant, uint64_t length) {
    wire::ReadChunkT read;
    read.grant = std::make_unique<wire::ChunkGrantT>(grant);
    read.session = writer;
    read.length = length;
    return chunk_errc_of(
        call(cluster_.address_of(chunkd), Method::read_chunk, wire::encode<wire::ReadChunk>(read)));
}

Errc Intruder::write(const wire::ChunkGrantT& grant, uint64_t offset) {
    const Bytes byte = {0};
    wire::WriteChunkT write;
    write.grant = std::make_unique<wire::ChunkGrantT>(grant);
    write.session = writer;
    write.write_no = write.lowest_outstanding = ++sequence;
    write.offset = offset;
    write.length = 1;
    write.checksums = piece_checksums(offset, byte);
    return chunk_errc_of(call(cluster_.address_of(grant.members[0]),
                              Method::write_chunk,
                              wire::encode<wire::WriteChunk>(write),
                              Buffer::copy_of(byte)));
}

InodeId made_directory(TestClient& client, InodeId parent, const std::string& name, uint32_t mode) {
    const auto made = client.wait<Attr>(
        [&](Done<Attr> done) { client.vfs->mkdir(client.caller, parent, name, mode, done); });
    REQUIRE(made.is_ok());
    REQUIRE(client.status([&](StatusDone done) { client.vfs->sync_all({}, done); }).is_ok());
    return made->ino;
}

InodeId made_file(
    TestClient& client, InodeId parent, const std::string& name, uint32_t mode, uint64_t size) {
    const auto file = client.wait<Opened>(
        [&](Done<Opened> done) { client.vfs->create(client.caller, parent, name, mode, 2, done); });
    REQUIRE(file.is_ok());
    REQUIRE(client.write(file->handle, 0, pattern(1, size)).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    return file->attr.ino;
}

}  // namespace lumeofs::client_test
