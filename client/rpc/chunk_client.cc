// SPDX-License-Identifier: Apache-2.0
// Links, writes and reports. Reads: chunk_reads.cc.
#include "client/rpc/chunk_client.h"

#include <algorithm>
#include <utility>

#include "client/rpc/chunk_read.h"
#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "common/wire/chunk_state.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "common/wire/pieces.h"
#include "common/wire/write_name.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kRetryMin = 10 * kMillisecond;
constexpr Nanos kRetryMax = 500 * kMillisecond;

// One chunkd without room, or with a disk that does not answer how much it has, is no full cluster:
// it may be the matter of a moment, or hand over to another. A program is told of what lasts.
constexpr Nanos kRoomPatience = 3 * kSecond;
constexpr Nanos kRoomForgotten = 10 * kSecond;

Nanos backoff(int tries) { return std::min(kRetryMin << std::min(tries, 6), kRetryMax); }

bool is_final(Errc code) {
    return code == Errc::nospc || code == Errc::noent || code == Errc::inval ||
           code == Errc::fbig || code == Errc::perm || code == Errc::acces || code == Errc::rofs ||
           code == Errc::nosys || code == Errc::opnotsupp || code == Errc::stale;
}

}  // namespace

bool ChunkClient::is_log_due(uint64_t chunk, Errc fault, uint64_t node) {
    constexpr size_t kLinesPerMinute = 1'000;
    if (logged_.empty() || loop_.now() - logged_since_ >= kMinute) {
        logged_.clear();
        logged_since_ = loop_.now();
    }
    return logged_.size() < kLinesPerMinute && logged_.emplace(chunk, fault, node).second;
}

Status ChunkClient::every_copy_lost(uint64_t chunk) {
    if (is_log_due(chunk, Errc::nodata)) LFS_LOG(error, "every replica of chunk {} is lost", chunk);
    return Status(Errc::io, "every replica of chunk " + std::to_string(chunk) + " is lost");
}

Status ChunkClient::every_copy_damaged(uint64_t chunk) {
    if (is_log_due(chunk, Errc::io))
        LFS_LOG(error, "chunk {} has a block that is damaged in every replica", chunk);
    return Status(Errc::io,
                  "a block of chunk " + std::to_string(chunk) + " is damaged in every replica");
}

wire::ChunkGrantT ChunkRef::to_read() const {
    wire::ChunkGrantT known = grant;
    const WriteName by_commits = from_wire(grant.reached.get());
    if (reached > by_commits) known.reached = to_wire_ptr(reached);
    return known;
}

bool adopt_configuration(wire::ChunkGrantT& grant, const wire::ChunkGrantT& newer) {
    if (newer.chunk != grant.chunk || newer.epoch <= grant.epoch || newer.members.empty()) {
        return false;
    }
    grant.epoch = newer.epoch;
    grant.state = newer.state;
    grant.members = newer.members;
    grant.joiner = newer.joiner;
    if (newer.stripe) grant.stripe = std::make_unique<wire::StripeT>(*newer.stripe);
    grant.marks = newer.marks;
    if (newer.session == grant.session) {
        grant.write_limit = std::max(grant.write_limit, newer.write_limit);
        grant.valid_to = newer.valid_to;
    }
    // A conversion has begun just before the lease was given.
    if (!rules_of(newer.state).takes_writes) grant.write_limit = 0;
    return true;
}

ChunkClient::ChunkClient(Loop& loop, Transport& transport, Prng prng, ChunkEvents events)
    : loop_(loop), transport_(transport), prng_(prng), events_(std::move(events)) {}

ChunkClient::~ChunkClient() = default;

void ChunkClient::stop() {
    lifetime_.restart();  // what is under way finds its owner gone
    writes_.clear();
    unsummed_.clear();
    reads_.clear();
    reports_.clear();
    renewals_.clear();
    for (auto& [id, node] : nodes_) node.connections->stop();
}

void ChunkClient::later(Nanos wait, Task task) {
    loop_.after(wait, lifetime_.guard(std::move(task)));
}

// --- links

void ChunkClient::learn_node(const wire::NodeAddressT& address) {
    if (address.role != static_cast<uint8_t>(Role::chunkd) || address.address.empty()) return;
    transport_.learn(address.address, Role::chunkd);
    Node& node = nodes_[address.node];
    const bool is_new = !node.connections || node.connections->address() != address.address;
    if (events_.is_local && is_new) node.is_local = events_.is_local(address.address);
    if (!address.zone.empty()) node.zone = address.zone;
    if (node.is_local && events_.zone.empty()) events_.zone = node.zone;
    if (!is_new) return;
    if (node.connections) return node.connections->move_to(address.address);
    const uint64_t id = address.node;
    ConnectorOptions how;
    how.address = address.address;
    how.hello = [this] { return events_.hello(); };
    how.silence_max = events_.link_silence;
    how.carries_data = true;
    ConnectorEvents on;
    on.on_down = [this, id](const Status&) {
        Node& lost = nodes_.at(id);
        lost.previous_link_lost_at = std::exchange(lost.link_lost_at, loop_.now());
        link_failed(id);
    };
    on.on_failure = [this, id](const Status&) { link_failed(id); };
    Transport& express = events_.express_transport ? *events_.express_transport : transport_;
    node.connections = std::make_unique<ChunkConnections>(
        loop_, transport_, express, prng_.fork(address.address), std::move(how), std::move(on));
}

void ChunkClient::link_failed(uint64_t id) {
    Node& node = nodes_.at(id);
    node.link_failed_at = loop_.now();
    node.avoid_until = loop_.now() + kSecond;
}

void ChunkClient::call(ChunkConnection& connection, Transfer request) {
    ++requests_sent_;
    auto answered = [this,
                     &connection,
                     user = request.user,
                     bytes = request.bytes(),
                     reply = std::move(request.reply)](RpcReply got) {
        connection.outstanding.remove(user, bytes);
        if (got.status.code() == Errc::timeout || got.status.code() == Errc::disconnected)
            connection.unanswered_at = loop_.now();
        wire::ChunkReplyT decoded;
        Status status = got.status;
        if (!got.body.empty()) {
            auto body_of = wire::decode<wire::ChunkReply>(got.body);
            if (body_of.is_ok()) {
                decoded = std::move(*body_of);
                if (decoded.errc != 0) {
                    status = Status(static_cast<Errc>(decoded.errc), decoded.text);
                }
            } else if (status.is_ok()) {
                status = body_of.status();
            }
        } else if (status.is_ok()) {
            status = Status(Errc::corrupt, "empty answer");
        }
        reply(status, std::move(decoded), std::move(got.payload));
    };
    connection.connector.call(request.method,
                              std::move(request.body),
                              std::move(request.payload),
                              kRpcTimeout,
                              lifetime_.guard(std::move(answered)));
}

void ChunkClient::transfer(uint64_t id, uint64_t chunk, Transfer request) {
    const auto node = nodes_.find(id);
    if (node == nodes_.end()) {
        return later(0, [reply = std::move(request.reply)] {
            reply(Status(Errc::disconnected, "no address of this chunkd is known"), {}, {});
        });
    }
    const uint64_t bytes = request.bytes();
    ChunkConnection& connection = node->second.connections->choose(request.user, bytes);
    connection.outstanding.add(request.user, bytes);
    if (bytes <= FlowWindow::kSmallBytes) return call(connection, std::move(request));
    FlowWindow& window = request.payload.empty() ? connection.reads : connection.writes;
    DiskWaits& waits = request.payload.empty() ? read_waits_ : write_waits_;
    const auto queued = std::make_shared<Transfer>(std::move(request));
    const auto start = [=, this, &connection, &window, &waits](FlowWindow::Ticket ticket) {
        if (!queued->needed()) {
            connection.outstanding.remove(queued->user, bytes);
            return false;
        }
        Transfer leaving = std::move(*queued);
        leaving.reply = [=,
                         this,
                         &window,
                         &waits,
                         sent = loop_.now(),
                         is_write = leaving.reply_bytes == 0,
                         done = std::move(leaving.reply)](
                            const Status& status, wire::ChunkReplyT reply, Buffer data) {
            if (status.is_ok() && reply.disks > 0) {
                waits.note(loop_.now(), bytes, loop_.now() - sent, reply.service_us * kMicrosecond);
                further_disks_ += reply.disks - std::exchange(node->second.disks, reply.disks);
            }
            // A server's only disk may hold its metadata too, and keeps the short queue.
            window.finish(
                ticket, status, is_write && reply.disks > 1 && disk_limited_write_rate() > 0);
            done(status, std::move(reply), std::move(data));
        };
        call(connection, std::move(leaving));
        return true;
    };
    const auto fail = [=, this, &connection](const Status& why) {
        connection.outstanding.remove(queued->user, bytes);
        later(0, [queued, why] { queued->reply(why, {}, {}); });
    };
    window.submit({chunk, bytes, start, fail, queued->user});
}

// --- writes

void ChunkClient::write(
    Origin origin, ChunkPtr chunk, uint64_t offset, Buffer data, Done<WriteName> done) {
    Write write;
    write.ino = origin.ino;
    write.user = origin.user;
    write.chunk = std::move(chunk);
    write.offset = offset;
    write.length = data.size();
    const bool is_large = data.size() >= Buffer::kBulkBytes;
    if (!is_large) write.checksums = piece_checksums(offset, data);
    write.data = std::move(data);
    write.done = std::move(done);
    const uint64_t number = add_write(std::move(write));
    if (!is_large) return send_write(number);
    unsummed_.push_back(number);
    if (unsummed_.size() == 1) checksum_next();
}

// One at a time, so that a stream reaches the disks in order.
void ChunkClient::checksum_next() {
    while (!unsummed_.empty() && !writes_.contains(unsummed_.front())) unsummed_.pop_front();
    if (unsummed_.empty()) return;
    const uint64_t number = unsummed_.front();
    const Write& write = writes_.at(number);
    const auto sums = std::make_shared<std::vector<uint64_t>>();
    loop_.offload(
        [sums, at = write.offset, data = write.data] { *sums = piece_checksums(at, data); },
        lifetime_.guard([this, sums, number] {
            unsummed_.pop_front();
            checksum_next();
            if (const auto summed = writes_.find(number); summed != writes_.end())
                summed->second.checksums = std::move(*sums);
            send_write(number);
        }));
}

void ChunkClient::zero(
    InodeId ino, ChunkPtr chunk, DataRange range, wire::WriteKind kind, Done<WriteName> done) {
    Write write;
    write.ino = ino;
    write.chunk = std::move(chunk);
    write.kind = kind;
    write.offset = range.offset;
    write.length = range.length;
    write.done = std::move(done);
    send_write(add_write(std::move(write)));
}

uint64_t ChunkClient::add_write(Write write) {
    for (auto& [number, other] : writes_) {
        if (other.chunk->grant.chunk != write.chunk->grant.chunk) continue;
        ++other.newer;
        const bool apart = other.offset + other.length <= write.offset ||
                           write.offset + write.length <= other.offset;
        LFS_ASSERT(apart);  // [10]
    }
    const uint64_t number = ++last_write_no_;
    write.began = loop_.now();
    writes_.emplace(number, std::move(write));
    return number;
}

void ChunkClient::send_write(uint64_t number) {
    auto it = writes_.find(number);
    if (it == writes_.end()) return;
    Write& write = it->second;
    const wire::ChunkGrantT& grant = write.chunk->grant;
    LFS_ASSERT(!grant.members.empty());
    if (grant.write_limit == 0) {
        return later(0, [this, number] {
            if (writes_.contains(number)) finish_write(number, Errc::conflict);
        });
    }
    const auto lowest = std::find_if(writes_.begin(), it, [&grant](const auto& other) {
        return other.second.chunk->grant.chunk == grant.chunk;
    });
    if (lowest->second.newer - write.newer >= kWritesAhead) return retry_write(number, kRetryMin);
    write.node = write.redirect != 0 ? write.redirect : grant.members.front();
    write.redirect = 0;
    write.epoch = grant.epoch;
    write.try_number = ++last_try_;
    if (write.tries++ > 0) ++retries_;
    wire::WriteChunkT request;
    request.grant = std::make_unique<wire::ChunkGrantT>(grant);
    request.session = request.grant->session = events_.writer();
    request.write_no = number;
    request.lowest_outstanding = lowest->first;
    request.kind = write.kind;
    request.offset = write.offset;
    request.length = write.length;
    request.checksums = write.checksums;
    auto answered = [this, number, try_number = write.try_number](
                        const Status& status, wire::ChunkReplyT reply, const Buffer&) {
        on_written(number, try_number, status, std::move(reply));
    };
    transfer(write.node,
             grant.chunk,
             {static_cast<uint16_t>(Method::write_chunk),
              wire::encode<wire::WriteChunk>(request),
              write.data,
              0,
              [this, number, try_number = write.try_number] {
                  return writes_.contains(number) && writes_.at(number).try_number == try_number;
              },
              answered,
              write.user});
}

void ChunkClient::on_written(uint64_t number,
                             uint64_t try_number,
                             const Status& status,
                             wire::ChunkReplyT reply) {
    auto it = writes_.find(number);
    if (it == writes_.end() || it->second.try_number != try_number) return;
    Write& write = it->second;
    const uint64_t node = std::exchange(write.node, 0);
    const Errc code = status.code();
    if (status.is_ok() && from_wire(reply.commit_point.get()) >= write.chunk->reached)
        write.chunk->blocks = reply.blocks;
    if (status.is_ok()) return finish_write(number, from_wire(reply.commit_point.get()));
    if (reply.errc != 0) {
        write.unreachable = 0;
    } else if (nodes_.contains(node) && nodes_.at(node).link_failed_at >= write.began) {
        write.unreachable = node;
    }
    const bool hopeless =
        code != Errc::nospc || !may_find_room(node) || planted_bug("client.first_nospc_counts");
    if (is_final(code) && hopeless) return finish_write(number, status);
    if (code == Errc::nodata) {
        return finish_write(number, every_copy_lost(write.chunk->grant.chunk));
    }
    if (code != Errc::corrupt) {
        write.corrupt_since = 0;
    } else if (write.corrupt_since == 0) {
        write.corrupt_since = loop_.now();
    } else if (loop_.now() - write.corrupt_since >= kHealPatience) {
        return finish_write(number, every_copy_damaged(write.chunk->grant.chunk));
    }
    if (reply.redirect != 0 && reply.redirect != node) {
        write.redirect = reply.redirect;
        return retry_write(number, write.tries > 3 ? backoff(write.tries) : 0);
    }
    if (reply.grant && adopt_configuration(write.chunk->grant, *reply.grant)) {
        return retry_write(number, 0);
    }
    // The answer to another write has brought the newer epoch already.
    if (code == Errc::stale_epoch && write.chunk->grant.epoch > write.epoch)
        return retry_write(number, 0);
    if (code == Errc::no_capability) return renew_for_write(number);
    if (code == Errc::fenced || code == Errc::no_session) {
        events_.doubt_session();
        return retry_write(number, kRetryMax);
    }
    // The link has ended: the next one may be there at once, and lead another way.
    if (code == Errc::disconnected && write.tries == 1) return retry_write(number, kRetryMin);
    const bool patient = code == Errc::newer_epoch || code == Errc::busy;
    if (code == Errc::corrupt || (patient && write.tries % 8 != 0)) {
        return retry_write(number, backoff(write.tries));
    }
    report(write.ino, write.chunk, node, code, [this, number](const Status& told) {
        auto again = writes_.find(number);
        if (again == writes_.end()) return;
        if (told.code() == Errc::noent || told.code() == Errc::stale ||
            told.code() == Errc::nospc) {
            return finish_write(number, told);
        }
        retry_write(number, backoff(again->second.tries));
    });
}

// Without a capability that reaches so far, Allocate must give the right again.
void ChunkClient::renew_for_write(uint64_t number) {
    const Write& write = writes_.at(number);
    renew(write.ino, write.chunk, write.offset + write.length, true, [=, this](const Status& told) {
        const auto again = writes_.find(number);
        if (again == writes_.end()) return;
        if (told.code() == Errc::noent) again->second.chunk->grant.write_limit = 0;
        if (!told.is_ok() && told.code() != Errc::noent) return finish_write(number, told);
        retry_write(number, again->second.tries > 1 ? backoff(again->second.tries) : 0);
    });
}

// The time counts for all writes to the node together: in a full cluster none waits for those
// before it.
bool ChunkClient::may_find_room(uint64_t id) {
    Node& node = nodes_.at(id);
    const Nanos now = loop_.now();
    if (node.full_last == 0 || now - node.full_last > kRoomForgotten) node.full_since = now;
    node.full_last = now;
    return now - node.full_since < kRoomPatience;
}

void ChunkClient::retry_write(uint64_t number, Nanos wait) {
    if (wait == 0) return send_write(number);
    later(wait, [this, number] { send_write(number); });
}

void ChunkClient::finish_write(uint64_t number, Result<WriteName> result) {
    auto it = writes_.find(number);
    Done<WriteName> done = std::move(it->second.done);
    const bool gone = result.code() == Errc::noent || result.code() == Errc::stale;
    if (gone && it->second.chunk->grant.write_limit == 0) result = Errc::conflict;
    writes_.erase(it);
    done(std::move(result));
}

void ChunkClient::fail_writes(InodeId ino) {
    std::vector<Done<WriteName>> failed;
    std::erase_if(writes_, [&](auto& entry) {
        if (ino && entry.second.ino != ino) return false;
        failed.push_back(std::move(entry.second.done));
        return true;
    });
    for (Done<WriteName>& done : failed) {
        done(Status(Errc::no_session, "the lease ended while data was being written"));
    }
}

// --- reports

void ChunkClient::report(
    InodeId ino, const ChunkPtr& chunk, uint64_t node, Errc why, StatusDone next) {
    auto& waiting = reports_[chunk->grant.chunk];
    waiting.push_back(std::move(next));
    if (waiting.size() > 1) return;  // one is under way: its answer serves all
    wire::ReportChunkT message;
    message.chunk = chunk->grant.chunk;
    message.ino = ino.value;
    message.index = chunk->grant.index;
    message.epoch = chunk->grant.epoch;
    message.node = node;
    message.errc = static_cast<uint16_t>(why);
    if (is_log_due(message.chunk, why, node)) {
        LFS_LOG(info,
                "chunkd {} failed for chunk {} ({}): asking metad",
                node,
                message.chunk,
                errc_text(why));
    }
    events_.report(message, lifetime_.guard([this, chunk](Result<wire::ChunkGrantT> answer) {
        if (answer.is_ok() && adopt_configuration(chunk->grant, *answer)) {
            // A write that is with a removed member need not wait for its own timeout.
            for (const auto& [number, write] : writes_) {
                if (write.chunk == chunk && write.node != 0 && chunk->grant.write_limit != 0 &&
                    std::ranges::count(chunk->grant.members, write.node) == 0)
                    send_write(number);
            }
        }
        auto told = std::move(reports_[chunk->grant.chunk]);
        reports_.erase(chunk->grant.chunk);
        for (StatusDone& call : told) call(answer.status());
    }));
}

void ChunkClient::renew(
    InodeId ino, const ChunkPtr& chunk, uint64_t end, bool writes, StatusDone next) {
    auto& waiting = renewals_[chunk];
    waiting.push_back([chunk, end, writes, next = std::move(next)](const Status& told) {
        const wire::CapabilityT* given = chunk->grant.capability.get();
        const bool reaches = given && end <= (writes ? given->write_limit : given->read_limit);
        next(told.is_ok() && !reaches ? Status(Errc::noent) : told);
    });
    if (waiting.size() > 1) return;
    auto fetched = lifetime_.guard([this, chunk](Result<wire::ChunkGrantT> now) {
        if (now && now->chunk != chunk->grant.chunk) now = Errc::noent;
        if (now) adopt_configuration(chunk->grant, *now);  // only its members have a seal
        if (now) chunk->grant.capability = std::move(now->capability);
        for (const StatusDone& call : std::vector(std::move(renewals_.extract(chunk).mapped())))
            call(now.status());
    });
    events_.fetch_grant(ino, chunk->grant.index, std::move(fetched));
}

std::map<InodeId, uint64_t> ChunkClient::unreachable() const {
    std::map<InodeId, uint64_t> nodes;
    for (const auto& [number, write] : writes_) {
        if (write.unreachable == 0) continue;
        // One lost link is normal when a chunkd restarts. If the next one stays up, the write is
        // waiting for the chunkd, and any other client's write would wait too.
        const Node& node = nodes_.at(write.unreachable);
        if (!node.connections->is_ready() || node.previous_link_lost_at >= write.began)
            nodes.emplace(write.ino, write.unreachable);
    }
    return nodes;
}

std::string ChunkClient::awaited_write(InodeId ino) const {
    for (const auto& [number, write] : writes_) {
        const wire::ChunkGrantT& grant = write.chunk->grant;
        if (write.ino != ino || (write.node == 0 && grant.members.empty())) continue;
        const uint64_t node = write.node != 0 ? write.node : grant.members.front();
        return chunkd_name(NodeId{node}) + " to take chunk " + std::to_string(grant.chunk);
    }
    return {};
}

std::string ChunkClient::awaited_read(InodeId ino) const {
    for (const auto& [serial, read] : reads_) {
        if (read->origin.ino != ino || !read->done) continue;
        const std::string chunk = "chunk " + std::to_string(read->chunk->grant.chunk);
        if (read->rounds > 0 || read->asked.empty()) return "any member of " + chunk + " to answer";
        return chunkd_name(NodeId{read->asked.back()}) + " to send " + chunk;
    }
    return {};
}

bool ChunkClient::is_retrying(InodeId ino) const {
    return std::ranges::any_of(
        writes_, [ino](const auto& one) { return one.second.ino == ino && one.second.tries > 1; });
}

}  // namespace lumeofs::client
