// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/client/fixture.h"

#include "common/admin/router.h"
#include "common/auth/keyrings.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "common/wire/write_name.h"
#include "metad/namespace/state_machine.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::client_test {

namespace {

constexpr sim::ProcessId kFirstClient = 101;
constexpr sim::ProcessId kFirstChunkd = 11;
constexpr uint64_t kPlenty = uint64_t{64} << 30;  // of a disk

}  // namespace

// --- Traffic ------------------------------------------------------------------------------------

bool Traffic::is(const Asked& asked, Method method) {
    return asked.method == static_cast<uint16_t>(method);
}

sim::Fate Traffic::inspect(sim::ProcessId from, sim::ProcessId to, Frame& frame) {
    if (from >= kFirstClient || to >= kFirstClient) body_bytes += frame.body.size();
    if (from >= kFirstClient && frame.kind == FrameKind::request) {
        if (rewrite && frame.method == static_cast<uint16_t>(Method::mutation)) {
            wire::MutationT mutation = *wire::decode<wire::Mutation>(frame.body);
            rewrite(mutation);
            frame.body = wire::encode<wire::Mutation>(mutation);
        }
        asked_[{from, to, frame.request_id}] = on_request(frame);
    }
    if (to < kFirstClient || frame.kind != FrameKind::reply) return {};
    const auto asked = asked_.extract({to, from, frame.request_id});
    return asked ? on_answer(from, asked.mapped(), frame) : sim::Fate();
}

Traffic::Asked Traffic::on_request(const Frame& frame) {
    Asked asked;
    asked.method = frame.method;
    asked.counts = true;
    if (is(asked, Method::mutation)) {
        ++mutations;
        if (swallow) asked.swallowed = swallow(*wire::decode<wire::Mutation>(frame.body));
    }
    if (is(asked, Method::query)) ++queries;
    if (is(asked, Method::session)) count_session_request(frame, &asked);
    if (is(asked, Method::write_chunk)) count_write(frame, &asked);
    if (is(asked, Method::chunk_extents)) ++extent_queries;
    if (is(asked, Method::read_chunk)) {
        ++chunk_reads;
        asked.primary = wire::decode<wire::ReadChunk>(frame.body)->grant->members[0];
    }
    return asked;
}

void Traffic::count_session_request(const Frame& frame, Asked* asked) {
    const auto message = wire::decode<wire::SessionRequest>(frame.body);
    const wire::SessionOpUnion& op = message->op;
    if (op.AsAttach() != nullptr) {
        ++attaches;
        attached_at = world_.now();
    }
    if (const auto* busy = op.AsObeying()) obeying.insert(busy->inodes.begin(), busy->inodes.end());
    asked->counts = op.AsAttach() == nullptr && op.AsRenew() == nullptr &&
                    op.AsOpenSession() == nullptr && op.AsObeying() == nullptr &&
                    op.AsRecallAck() == nullptr && op.AsShow() == nullptr;
    if (asked->counts) ++session_requests;
}

void Traffic::count_write(const Frame& frame, Asked* asked) {
    const auto message = wire::decode<wire::WriteChunk>(frame.body);
    asked->session = message->session;
    asked->chunk = message->grant->chunk;
    asked->write = message->write_no;
    const uint64_t from = message->offset, to = from + message->length;
    for (const UnderWay& other : under_way_) {
        if (other.session == asked->session && other.write == asked->write) ++repeats;
        if (other.session == asked->session && other.chunk == asked->chunk &&
            other.write != asked->write && from < other.to && other.from < to) {
            ++overlaps;
        }
    }
    under_way_.push_back({asked->session, asked->chunk, asked->write, from, to});
}

sim::Fate Traffic::on_answer(sim::ProcessId server, const Asked& asked, Frame& frame) {
    const bool of_metad = server < kFirstChunkd;
    Faults& faults = of_metad ? meta : chunk;
    if (asked.swallowed || mute.contains(server)) return {.lost = true};
    if (prng_.below(100) < faults.lose_reply_percent) return {.lost = true};
    sim::Fate fate;
    if (faults.delay_max_us > 0) {
        fate.late = static_cast<Nanos>(prng_.below(faults.delay_max_us)) * kMicrosecond;
    }
    if (asked.counts) fate.late += std::exchange(faults.delay_once, 0);
    if (is(asked, Method::read_chunk) && undecided && server != asked.primary) {
        wire::ChunkReplyT elsewhere;
        elsewhere.errc = static_cast<uint16_t>(Errc::not_member);
        elsewhere.redirect = asked.primary;
        frame.body = wire::encode<wire::ChunkReply>(elsewhere);
        frame.payload = {};
    }
    if (is(asked, Method::read_chunk) && corrupt.contains(server) && !frame.payload.empty()) {
        frame.payload = Buffer::copy_of(frame.payload.view());
        frame.payload.mutable_data()[frame.payload.size() / 2] ^= 1;
    }
    if (is(asked, Method::write_chunk)) {
        const auto reply = wire::decode<wire::ChunkReply>(frame.body);
        if (reply && reply->errc == 0)
            last_write[asked.chunk] = from_wire(reply->commit_point.get());
        world_.at(world_.now() + fate.late, [this, asked] {
            std::erase_if(under_way_, [&](const UnderWay& one) {
                return one.session == asked.session && one.write == asked.write;
            });
        });
    }
    return fate;
}

// --- Cluster ------------------------------------------------------------------------------------

Cluster::Cluster(uint64_t seed, size_t metads, size_t chunkds)
    : Cluster({.metads = metads, .chunkds = chunkds, .clients = 0, .alike = true}, seed) {}

Cluster::Cluster(const sim::Shape& shape, uint64_t seed)
    : Cluster(std::make_unique<sim::Cluster>(seed, shape), seed) {}

Cluster::Cluster(std::unique_ptr<sim::Cluster> servers, uint64_t seed)
    : world(servers->world),
      network(servers->network),
      traffic(world, Prng(seed).fork("traffic")),
      servers_(std::move(servers)),
      metads_(servers_->metad_addresses()) {
    network.inspect = [this](sim::ProcessId from, sim::ProcessId to, Frame& frame) {
        return traffic.inspect(from, to, frame);
    };
    LFS_ASSERT(run_until([this] {
        metad::MetadServer* server = servers_->leader();
        metad::Leader* leader = server == nullptr ? nullptr : server->service().leader();
        if (leader == nullptr) return false;
        for (size_t i = 0; i < servers_->chunkds(); ++i) {
            if (!leader->chunkds.nodes.heard(NodeId{chunkd_id(i)})) return false;
        }
        return true;
    }));
}

Cluster::~Cluster() {
    CHECK_MESSAGE(servers_->violation().empty(), servers_->violation());
    network.inspect = nullptr;
}

bool Cluster::run_until(const std::function<bool()>& done, Nanos limit) {
    const Nanos end = now() + limit;
    while (!done()) {
        if (now() > end || !world.step()) return done();
    }
    return true;
}

metad::MetadServer& Cluster::leading() {
    LFS_ASSERT(run_until([this] {
        metad::MetadServer* server = servers_->leader();
        return server != nullptr && server->service().leader() != nullptr;
    }));
    return *servers_->leader();
}

size_t Cluster::leader() {
    const metad::MetadServer* server = &leading();
    size_t i = 0;
    while (servers_->metad(i).metad.get() != server) ++i;
    return i;
}

void Cluster::kill_metad(size_t i) { servers_->crash(servers_->metad(i), false); }
void Cluster::kill_metads() {
    for (size_t i = 0; i < metads_.size(); ++i) kill_metad(i);
}
void Cluster::start_metad(size_t i) { servers_->start(servers_->metad(i)); }
void Cluster::change_leader() {
    const size_t old = leader();
    kill_metad(old);
    leading();
    start_metad(old);
}
void Cluster::pause_metad(size_t i) { servers_->pause(servers_->metad(i)); }
void Cluster::resume_metad(size_t i) { servers_->resume(servers_->metad(i)); }

void Cluster::kill_chunkd(size_t i) { servers_->crash(servers_->chunkd(i), false); }
void Cluster::kill_chunkds() {
    for (size_t i = 0; i < kChunkds; ++i) kill_chunkd(i);
}
void Cluster::start_chunkd(size_t i) { servers_->start(servers_->chunkd(i)); }

std::vector<wire::NodeAddressT> Cluster::chunkds() {
    std::vector<wire::NodeAddressT> result(kChunkds);
    for (size_t i = 0; i < kChunkds; ++i) {
        result[i].node = chunkd_id(i);
        result[i].role = static_cast<uint8_t>(Role::chunkd);
        result[i].address = servers_->chunkd(i).chunkd->address();
    }
    return result;
}

void Cluster::fill_chunkds() {
    for (size_t i = 0; i < kChunkds; ++i) {
        sim::SimDisk& disk = *servers_->chunkd(i).disk;
        disk.set_capacity(disk.used_bytes());
    }
}
void Cluster::fill_metads() {
    for (size_t i = 0; i < metads_.size(); ++i) {
        sim::SimDisk& disk = *servers_->metad(i).disk;
        disk.set_capacity(disk.used_bytes());
    }
}
void Cluster::empty_disks() {
    for (auto& process : servers_->processes()) process->disk->set_capacity(kPlenty);
}

std::function<void()> Cluster::disks_of_now() { return images_of(metads_.size(), kChunkds); }
std::function<void()> Cluster::metads_of_now() { return images_of(0, metads_.size()); }

std::function<void()> Cluster::images_of(size_t first, size_t count) {
    std::vector<std::pair<sim::Process*, std::shared_ptr<const sim::SimDisk::Image>>> images;
    for (size_t i = first; i < first + count; ++i) {
        sim::Process* process = servers_->processes()[i].get();
        images.emplace_back(process, process->disk->image());
    }
    return [this, images] {
        for (const auto& [process, image] : images) {
            servers_->crash(*process, true);
            process->disk->restore(*image);
        }
        for (const auto& [process, image] : images) servers_->start(*process);
    };
}

void Cluster::empty_metad(size_t i) {
    kill_metad(i);
    servers_->metad(i).disk->lose_tree("/data");
    start_metad(i);
}

ApiAnswer Cluster::admin(const ApiRequest& request, size_t metad) {
    std::optional<ApiAnswer> answer;
    sim::Process& asked = servers_->metad(metad);
    asked.loop->post([&] {
        asked.metad->admin().answer(request, [&](const ApiAnswer& given) { answer = given; });
    });
    LFS_ASSERT(run_until([&] { return answer.has_value(); }));
    return *answer;
}

wire::AttrT Cluster::committed(InodeId ino) {
    const auto attr = leading().state().inode(ino);
    LFS_ASSERT(attr.has_value());
    return *attr;
}

Bytes Cluster::inline_data(InodeId ino) {
    return leading().state().layout(ino, 0, 1, SessionId{}, false).data;
}

std::map<uint32_t, wire::ChunkGrantT> Cluster::chunks(InodeId ino) {
    std::map<uint32_t, wire::ChunkGrantT> result;
    uint32_t next = 0;
    do {
        const auto reply = leading().state().layout(ino, next, UINT32_MAX, SessionId{}, false);
        for (const auto& grant : reply.grants) result[grant->index] = *grant;
        next = reply.next_index;
    } while (next != 0);
    return result;
}

bool Cluster::lives(uint64_t session) {
    const auto row = leading().state().session(SessionId{session});
    return row && row->state == metad::SessionState::live;
}

bool Cluster::is_open(InodeId ino) {
    return leading().service().leader()->clients.leases.is_open(ino);
}

bool Cluster::has_lease(uint64_t session, InodeId ino) {
    return leading().service().leader()->clients.leases.held(SessionId{session}, ino) ==
           metad::Lease::write;
}

void Cluster::forget_lease(uint64_t session, InodeId ino) {
    metad::Leader& leader = *leading().service().leader();
    leader.clients.leases.give_back(SessionId{session}, ino, leader.loop.now());
}

// --- clients ------------------------------------------------------------------------------------

Bytes pattern(uint64_t seed, uint64_t size) {
    Bytes bytes(size);
    constexpr uint64_t kPeriod = uint64_t{251} * 256;
    uint8_t* const data = bytes.data();
    for (uint64_t i = 0; i < size && i < kPeriod; ++i) {
        data[i] = static_cast<uint8_t>((seed * 131 + i * 7 + i / 251) | 1);
    }
    for (uint64_t at = kPeriod; at < size; at += kPeriod) {
        std::copy_n(data, std::min(kPeriod, size - at), data + at);
    }
    return bytes;
}

TestClient::TestClient(Cluster& c, uint64_t seed, ClientOptions options)
    : cluster(c),
      id(++c.last_client),
      loop(c.world, id, skew),
      transport(c.network.transport(id, loop)) {
    if (options.metads.empty()) options.metads = c.metads();
    if (options.keys) c.network.keys[id] = options.keys;
    vfs = std::make_unique<Vfs>(loop, *transport, Prng(seed), options);
}

TestClient::~TestClient() {
    cluster.network.process_died(id, false);
    vfs.reset();
    loop.kill();
}

void TestClient::start() {
    LFS_ASSERT(status([&](StatusDone done) { vfs->start(std::move(done)); }).is_ok());
}

Status TestClient::status(const std::function<void(StatusDone)>& call) {
    std::optional<Status> answer;
    call([&answer](const Status& got) {
        LFS_ASSERT(!answer);
        answer = got;
    });
    LFS_ASSERT(turn([&] { return answer.has_value(); }));
    return *answer;
}

bool TestClient::turn(const std::function<bool()>& done) {
    if (cluster.run_until(done)) return true;
    for (const OpStatus& op : vfs->status().waiting) {
        MESSAGE(op.name << " of inode " << op.ino.value << " waits for " << op.waits_for);
    }
    for (const std::string& line : vfs->status().inodes) MESSAGE(line);
    return false;
}

Result<Opened> TestClient::create(const std::string& name, uint32_t flags) {
    return wait<Opened>([&](Done<Opened> done) {
        vfs->create(caller, kRootInode, name, 0644, flags, std::move(done));
    });
}

Result<Opened> TestClient::open(InodeId ino, uint32_t flags) {
    return wait<Opened>([&](Done<Opened> done) { vfs->open(caller, ino, flags, std::move(done)); });
}

Result<uint64_t> TestClient::write(HandleId handle, uint64_t offset, const Bytes& bytes) {
    return wait<uint64_t>([&](Done<uint64_t> done) {
        vfs->write(caller, handle, offset, Buffer::copy_of(bytes), std::move(done));
    });
}

Result<Bytes> TestClient::read(HandleId handle, uint64_t offset, uint64_t size) {
    auto data = wait<ReadData>(
        [&](Done<ReadData> done) { vfs->read(caller, handle, offset, size, std::move(done)); });
    if (!data.is_ok()) return data.status();
    Bytes bytes;
    for (const Buffer& part : data->parts) {
        bytes.insert(bytes.end(), part.data(), part.data() + part.size());
    }
    LFS_ASSERT(bytes.size() == data->size);
    return bytes;
}

Status TestClient::flush(HandleId handle) {
    return status([&](StatusDone done) { vfs->flush(caller, handle, std::move(done)); });
}

Status TestClient::fsync(HandleId handle) {
    return status([&](StatusDone done) { vfs->fsync(caller, handle, false, std::move(done)); });
}

Status TestClient::close(HandleId handle) {
    Status result = flush(handle);
    vfs->release(handle, [](const Status&) {});
    return result;
}

InodeId TestClient::written(const std::string& name, const Bytes& bytes) {
    const auto file = create(name);
    REQUIRE(write(file->handle, 0, bytes).is_ok());
    REQUIRE(close(file->handle).is_ok());
    return file->attr.ino;
}

Result<Attr> TestClient::getattr(InodeId ino, HandleId handle) {
    return wait<Attr>([&](Done<Attr> done) { vfs->getattr(caller, ino, handle, std::move(done)); });
}

Result<Attr> TestClient::truncate(InodeId ino, uint64_t size, HandleId handle) {
    SetAttrs attrs;
    attrs.size = size;
    return wait<Attr>(
        [&](Done<Attr> done) { vfs->setattr(caller, ino, handle, attrs, std::move(done)); });
}

Result<Attr> TestClient::lookup(const std::string& name) {
    return wait<Attr>(
        [&](Done<Attr> done) { vfs->lookup(caller, kRootInode, name, std::move(done)); });
}

std::set<std::string> TestClient::names() {
    const auto dir =
        wait<HandleId>([&](Done<HandleId> done) { vfs->opendir(caller, kRootInode, done); });
    REQUIRE(dir.is_ok());
    std::set<std::string> names;
    uint64_t cookie = 0;
    for (bool end = false; !end;) {
        const auto page = wait<DirPage>(
            [&](Done<DirPage> done) { vfs->readdir(caller, *dir, cookie, 100'000, done); });
        REQUIRE(page.is_ok());
        for (const DirEntry& entry : page->entries) {
            if (entry.name[0] != '.') names.insert(entry.name);
            cookie = entry.cookie;
        }
        end = page->at_end || page->entries.empty();
    }
    vfs->releasedir(*dir);
    return names;
}

Status TestClient::punch(HandleId handle, uint32_t mode, uint64_t offset, uint64_t length) {
    return status([&](StatusDone done) {
        vfs->fallocate(caller, handle, mode, offset, length, std::move(done));
    });
}

Result<uint64_t> TestClient::seek(HandleId handle, uint64_t offset, Seek what) {
    return wait<uint64_t>(
        [&](Done<uint64_t> done) { vfs->lseek(caller, handle, offset, what, std::move(done)); });
}

void TestClient::cut_off() {
    for (sim::ProcessId metad = 1; metad <= cluster.metads().size(); ++metad) {
        cluster.network.reset_links(metad, id);
        cluster.network.block(id, metad);
        cluster.network.block(metad, id);
    }
}

void TestClient::join_again() {
    for (sim::ProcessId metad = 1; metad <= cluster.metads().size(); ++metad) {
        cluster.network.unblock(id, metad);
        cluster.network.unblock(metad, id);
    }
}

void TestClient::lose_session() {
    const uint64_t session = vfs->status().session;
    cut_off();
    cluster.leader();
    cluster.run_for(kSessionTimeout);
    cluster.admin({"DELETE", "/sessions/" + std::to_string(session)});
    LFS_ASSERT(cluster.run_until([&] { return !cluster.lives(session); }));
    join_again();
}

}  // namespace lumeofs::client_test
