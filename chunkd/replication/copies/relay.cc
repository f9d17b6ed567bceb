// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/relay.h"

#include "common/auth/one_time_seal.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kRelaySuspension = kMinute;
constexpr Nanos kRelayedKept = 30 * kSecond;
constexpr Nanos kRelayWaitMax = 10 * kSecond;
constexpr uint64_t kRelayedBytesMax = uint64_t{256} << 20;
constexpr Nanos kRelayCheck = 250 * kMillisecond;

}  // namespace

void Relay::suspend(NodeId node) { usable_from_[node] = loop_.now() + kRelaySuspension; }

bool Relay::may_use(NodeId node) const {
    const auto from = usable_from_.find(node);
    return from != usable_from_.end() && from->second <= loop_.now();
}

std::shared_ptr<Relay::Seals> Relay::seal(const Buffer& payload, size_t members, Task then) const {
    auto seals =
        std::make_shared<Seals>(Seals{std::vector<Bytes>(members), host_.believes_peers()});
    if (seals->ready) return seals;
    const auto work = [seals, payload] {
        for (size_t i = 1; i < seals->by_position.size(); ++i)
            seals->by_position[i] = auth::one_time_seal(payload.view());
    };
    loop_.offload(work, [seals, then = std::move(then)] {
        seals->ready = true;
        then();
    });
    return seals;
}

wire::ReplicateT Relay::route(const std::vector<OtherCopy>& chain,
                              size_t position,
                              const Seals& seals) {
    wire::ReplicateT message;
    if (position == 0) {
        for (size_t i = 1; i < chain.size(); ++i) message.relay_to.push_back(chain[i].node.value);
        return message;
    }
    message.relayed_by = chain[position - 1].node.value;
    message.relay_seal = seals.by_position[position];
    return message;
}

void Relay::pass_on(const wire::ReplicateT& message, const Buffer& payload) {
    if (message.relay_to.empty() || message.relay_to.size() > kMaxReplicas) return;
    wire::ReplicateT next;
    next.config = std::make_unique<wire::ChunkGrantT>();
    next.config->chunk = message.config->chunk;
    next.name = to_wire_ptr(from_wire(message.name.get()));
    next.payload_only = true;
    next.relay_to.assign(message.relay_to.begin() + 1, message.relay_to.end());
    host_.outside().call_node(NodeId{message.relay_to.front()},
                              Method::replicate,
                              wire::encode<wire::Replicate>(next),
                              payload,
                              kRpcTimeout,
                              [](const RpcReply&) {});
}

void Relay::receive(NodeId sender, const wire::ReplicateT& message, Buffer payload) {
    const Key key{sender, ChunkId{message.config->chunk}, from_wire(message.name.get())};
    if (payload.size() < kMinBytes || received_bytes_ >= kRelayedBytesMax ||
        received_.contains(key))
        return;
    received_bytes_ += payload.size();
    senders_[sender].delivered = loop_.now();
    received_[key] = {std::move(payload), loop_.now()};
    watch();
    if (const auto waiter = waiting_.extract(key)) waiter.mapped()();
}

std::optional<Result<Buffer>> Relay::take(const wire::ReplicateT& message,
                                          Nanos since,
                                          const Task& retry) {
    const NodeId node{message.relayed_by};
    const Key key{node, ChunkId{message.config->chunk}, from_wire(message.name.get())};
    if (const auto found = received_.find(key); found != received_.end()) {
        const Bytes& seal = found->second.verified_seal;
        const bool is_good =
            host_.believes_peers() || (!seal.empty() && seal == message.relay_seal);
        if (!is_good && !found->second.is_forged) {
            verify(key, message.relay_seal, retry);
            return std::nullopt;
        }
        const Buffer payload = std::move(received_.extract(found).mapped().payload);
        received_bytes_ -= payload.size();
        if (is_good) return payload;
        return Status(Errc::again, "the relayed payload does not match its seal");
    }
    const Nanos now = loop_.now();
    if (std::ranges::count(message.config->members, node.value) == 0) return Status(Errc::inval);
    Sender& sender = senders_[node];
    // Messages that were queued behind a failure do not wait one after the other.
    if (now - std::max(since, sender.delivered) >= kRpcTimeout || now - since >= kRelayWaitMax)
        sender.failed = now;
    if (since <= sender.failed) return Status(Errc::again, "the relayed payload did not arrive");
    waiting_.emplace(key, retry);
    watch();
    return std::nullopt;
}

void Relay::verify(const Key& key, const Bytes& seal, const Task& retry) {
    const Buffer payload = received_.at(key).payload;
    const auto fits = std::make_shared<bool>();
    const auto done = [=, this] {
        // The entry may have expired, and another payload taken its place.
        const auto found = received_.find(key);
        if (found != received_.end() && found->second.payload.data() == payload.data()) {
            found->second.is_forged = !*fits;
            if (*fits) found->second.verified_seal = seal;
        }
        retry();
    };
    loop_.offload([=] { *fits = auth::fits_seal(payload.view(), seal); },
                  host_.lifetime().guard(done));
}

void Relay::watch() {
    if (timer_.running() || (received_.empty() && waiting_.empty())) return;
    timer_.start(kRelayCheck, [this] {
        std::erase_if(received_, [this](const auto& entry) {
            const bool expired = loop_.now() - entry.second.time > kRelayedKept;
            if (expired) received_bytes_ -= entry.second.payload.size();
            return expired;
        });
        for (const auto& [key, retry] : std::exchange(waiting_, {})) retry();
        watch();
    });
}

}  // namespace lumeofs::replication
