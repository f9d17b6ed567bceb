// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/peer_link.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/host_lookup.h"
#include "common/wire/method.h"
#include "metad/raft/membership.h"

namespace lumeofs::consensus {
namespace {

constexpr uint64_t kFrameBytes = kMaxPayloadBytes / 2;  // of entries, unless one message has more
constexpr size_t kFrameEntries = 16 * 1024;
constexpr uint64_t kMaxWaitingBytes = 256 * 1024;
constexpr Nanos kRetryMax = 250 * kMillisecond;
constexpr Nanos kStrangerKept = 30 * kSecond;

}  // namespace

bool is_dialable(const std::string& address) { return !is_wildcard_host(host_of(address)); }

PeerLink::PeerLink(const Env& env, Prng prng, NodeId peer, const std::string& address)
    : env_(env),
      peer_(peer),
      connector_(env.loop,
                 env.transport,
                 prng,
                 {.address = address,
                  .hello = env.hello,
                  .backoff_max = kRetryMax,
                  .connect_timeout = kStraightPatience},
                 {.on_up =
                      [this](RpcPeer& up) {
                          LFS_LOG(info, "metad {} at {} reached", peer_.value, up.address());
                          renewed_at_ = env_.loop.now();
                          peer_waits_ = false;
                          introduce();
                      },
                  .on_down =
                      [this](const Status& why) {
                          LFS_LOG(info, "metad {} lost: {}", peer_.value, why.to_string());
                          env_.unreachable(peer_);
                      },
                  .on_failure = [this](const Status&) { use_next_address(); },
                  .on_request = {},
                  .on_push = {}}) {
    connector_.start();
}

PeerLink::~PeerLink() = default;

void PeerLink::learn(AddressSource source, const std::string& address) {
    std::string& known = addresses_[static_cast<size_t>(source)];
    if (known == address || (source != AddressSource::membership && !is_dialable(address))) return;
    known = address;
    const bool is_current = source == AddressSource::membership || source == AddressSource::peer;
    if (!is_current || address == connector_.address()) return;
    connector_.set_address(address);
    connector_.reconnect();
}

bool PeerLink::leads_to_peer() const {
    return connector_.is_up() && connector_.peer()->hello().node == peer_;
}

bool PeerLink::reaches(const std::string& address) const {
    return leads_to_peer() && connector_.address() == address;
}

// Requires: no connection, or one that is closed next.
void PeerLink::use_next_address() {
    std::vector<std::string> all;
    for (const std::string& address : addresses_) {
        if (!address.empty() && std::ranges::count(all, address) == 0) all.push_back(address);
    }
    if (all.empty()) return;
    const auto current = std::ranges::find(all, connector_.address());
    const bool wraps = current == all.end() || current + 1 == all.end();
    connector_.set_address(wraps ? all.front() : current[1]);
}

bool PeerLink::may_wait() const {
    uint64_t bytes = 0;
    return std::all_of(queue_.begin(), queue_.end(), [&](const raft::Message& message) {
        bytes += payload_bytes(message);
        return message.type == raft::MessageType::append_request && !message.entries.empty() &&
               bytes <= kMaxWaitingBytes;
    });
}

void PeerLink::flush() {
    if (queue_.empty()) return;
    std::vector<raft::Message> all;
    all.swap(queue_);
    if (!connector_.is_up()) return;
    std::vector<raft::Message> frame;
    uint64_t bytes = 0;
    size_t entries = 0;
    for (raft::Message& message : all) {
        const uint64_t more = payload_bytes(message);
        if (!frame.empty() && (frame.size() == kMaxMessagesPerFrame || bytes + more > kFrameBytes ||
                               frame.front().to_disk != message.to_disk ||
                               entries + message.entries.size() > kFrameEntries)) {
            send(frame);
            frame.clear();
            bytes = 0;
            entries = 0;
        }
        bytes += more;
        entries += message.entries.size();
        frame.push_back(std::move(message));
    }
    send(frame);
}

void PeerLink::introduce() {
    if (connector_.is_up()) send({});
}

void PeerLink::heard(bool in_vain) {
    unanswered_since_ = 0;
    peer_waits_ = in_vain;
}

void PeerLink::watch() {
    const Nanos now = env_.loop.now();
    if (!connector_.is_up() || now - renewed_at_ < env_.silence) return;
    const bool silent = unanswered_since_ != 0 && now - unanswered_since_ >= env_.silence;
    if (!silent && !peer_waits_ && leads_to_peer()) return;
    LFS_LOG(info, "metad {} does not hear or answer: connecting again", peer_.value);
    renewed_at_ = now;
    use_next_address();
    connector_.reconnect();
}

void PeerLink::send(const std::vector<raft::Message>& messages) {
    Sender own = env_.sender(peer_);
    if (messages.empty()) {
        own.others = env_.others();
        own.moved = env_.moved();
    }
    own.in_vain = unanswered_since_ != 0 && env_.loop.now() - unanswered_since_ >= env_.silence / 2;
    EncodedFrame frame = encode_batch(own, peer_, messages);
    ++frames_sent_;
    // An introduction is answered only if it says that there is no log here.
    const bool asks = !messages.empty() || own.peers != 0;
    if (asks && unanswered_since_ == 0) unanswered_since_ = env_.loop.now();
    const auto method = static_cast<uint16_t>(Method::raft);
    if (!connector_.push(method, std::move(frame.body), std::move(frame.payload))) {
        env_.unreachable(peer_);
    }
}

void PeerLink::call_piece(const SnapshotPieceHead& head,
                          Buffer bytes,
                          Nanos timeout,
                          RpcDone done) {
    connector_.call(static_cast<uint16_t>(Method::snapshot_piece),
                    encode_piece(head),
                    std::move(bytes),
                    timeout,
                    std::move(done));
}

// --- all of them --------------------------------------------------------------------------------

PeerLink* PeerLinks::find(NodeId node) const {
    const auto found = links_.find(node);
    return found == links_.end() ? nullptr : found->second.get();
}

Status PeerLinks::check(const Hello& from, const Sender& sender, NodeId to) const {
    if (from.role != Role::metad || from.node != sender.node || to != self_ ||
        sender.node == self_ || !sender.node || !sender.disk) {
        return Status(Errc::protocol, "a Raft message from or for somebody else");
    }
    if (!links_.contains(sender.node) && links_.size() >= raft::kMaxMembers) {
        return Status(Errc::busy, "too many unknown metads");
    }
    return Status();
}

void PeerLinks::heard(const Sender& sender, bool is_replacement) {
    PeerLink* const link = find(sender.node);
    if (link != nullptr) link->heard(sender.in_vain);
    if (!sender.address.empty() && (link == nullptr || !is_replacement))
        open(sender.node, AddressSource::peer, sender.address);
    if (is_replacement) return;
    for (const auto& [node, address] : sender.moved) {
        if (PeerLink* const other = find(node)) other->learn(AddressSource::third_party, address);
    }
}

void PeerLinks::refused(NodeId node, const Status& why) {
    if (!refused_.insert(node).second) return;
    LFS_LOG(warn, "Raft message of metad {} dropped: {}", node.value, why.to_string());
}

void PeerLinks::open(NodeId node, AddressSource source, const std::string& address) {
    if (!links_.contains(node)) {
        links_[node] = std::make_unique<PeerLink>(
            env_, prng_.fork(fmt::format("link {}", node.value)), node, address);
    }
    find(node)->learn(source, address);
}

bool PeerLinks::reaches(NodeId node, const std::string& address) const {
    const PeerLink* const link = find(node);
    return link != nullptr && link->reaches(address);
}

Addresses PeerLinks::moved(const Group& group) const {
    Addresses found;
    for (const raft::Member& member : group.membership().members) {
        const Introduction* const said = group.heard(member.id);
        if (said != nullptr && said->disk == member.disk && said->address != member.address &&
            reaches(member.id, said->address))
            found[member.id] = said->address;
    }
    return found;
}

void PeerLinks::close_strangers(Group& group) {
    for (auto at = links_.begin(); at != links_.end();) {
        const NodeId node = at->first;
        if (group.find(node) != nullptr || group.heard(node, kStrangerKept) != nullptr) {
            ++at;
            continue;
        }
        frames_of_closed_ += at->second->frames_sent();
        at = links_.erase(at);
        group.forget(node);
        refused_.erase(node);
    }
}

void PeerLinks::introduce() {
    for (auto& [node, link] : links_) link->introduce();
}

void PeerLinks::introduce_to(NodeId node) {
    if (PeerLink* link = find(node)) link->introduce();
}

void PeerLinks::watch() {
    for (auto& [node, link] : links_) link->watch();
}

void PeerLinks::queue(std::vector<raft::Message>& messages) {
    for (raft::Message& message : messages) {
        if (PeerLink* link = find(message.to)) link->queue(std::move(message));
    }
    messages.clear();
}

bool PeerLinks::flush(const AskFirst* first) {
    bool waits = false;
    for (auto& [node, link] : links_) {
        if (first != nullptr && first->may_wait(node) && link->may_wait()) {
            waits = waits || link->waits();
        } else {
            link->flush();
        }
    }
    return waits;
}

void PeerLinks::call_piece(const SnapshotPieceHead& head,
                           Buffer bytes,
                           Nanos timeout,
                           RpcDone done) {
    if (PeerLink* link = find(head.to)) {
        return link->call_piece(head, std::move(bytes), timeout, std::move(done));
    }
    env_.loop.post([done = std::move(done)] { done({Status(Errc::disconnected), {}, {}}); });
}

uint64_t PeerLinks::frames_sent() const {
    uint64_t frames = frames_of_closed_;
    for (const auto& [node, link] : links_) frames += link->frames_sent();
    return frames;
}

}  // namespace lumeofs::consensus
