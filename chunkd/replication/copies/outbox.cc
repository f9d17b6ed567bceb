// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/outbox.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/words.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kReportTimeout = 8 * kSecond;  // metad answers when a node lease is over
constexpr size_t kReportsPerMessage = 1000;
constexpr size_t kConfigsPerMessage = 256;
constexpr Nanos kTellAgain = 250 * kMillisecond;
constexpr Nanos kDoubtsAgain = kSecond / 2;
constexpr Nanos kListAgain = 10 * kSecond;  // those of the first list have been settled
constexpr Nanos kSayAgain = 60 * kSecond;

}  // namespace

void Outbox::at_end(bool* asked, void (Outbox::*run)()) {
    if (std::exchange(*asked, true)) return;
    host_.loop().at_end_of_batch(guarded([this, asked, run] {
        *asked = false;
        (this->*run)();
    }));
}

// ------------------------------------------------------------------------------------- other nodes

void Outbox::gather(NodeId node, ChunkId chunk, const Configuration& config, GatherDone done) {
    gathers_[node].push_back({chunk, config, std::move(done)});
    at_end(&gathers_asked_, &Outbox::send_gathers);
}

void Outbox::send_gathers() {
    for (auto& [node, all] : std::exchange(gathers_, {})) {
        for (size_t from = 0; from < all.size(); from += kGathersPerMessage) {
            const size_t to = std::min(all.size(), from + kGathersPerMessage);
            std::vector<AskedGather> part(
                std::make_move_iterator(all.begin() + static_cast<std::ptrdiff_t>(from)),
                std::make_move_iterator(all.begin() + static_cast<std::ptrdiff_t>(to)));
            send_gather(node, std::move(part));
        }
    }
}

void Outbox::send_gather(NodeId node, std::vector<AskedGather> asked) {
    wire::GatherT message;
    message.incarnation = host_.incarnation().value;
    for (const AskedGather& one : asked) {
        message.configs.push_back(
            std::make_unique<wire::ChunkGrantT>(to_wire(one.chunk, one.config)));
    }
    auto answered = [asked = std::move(asked)](const RpcReply& rpc) {
        auto reply = rpc.status.is_ok() ? wire::decode<wire::GatherReply>(rpc.body)
                                        : Result<wire::GatherReplyT>(rpc.status);
        Status status = reply.status();
        if (status.is_ok() && reply->chunks.size() != asked.size()) {
            status = Status(Errc::protocol, "a gather was answered in part");
        }
        for (size_t i = 0; i < asked.size(); ++i) {
            if (!status.is_ok() || !reply->chunks[i]) {
                asked[i].done(status.is_ok() ? Status(Errc::protocol) : status);
            } else {
                asked[i].done(std::move(*reply->chunks[i]));
            }
        }
    };
    host_.outside().call_node(node,
                              Method::gather,
                              wire::encode<wire::Gather>(message),
                              {},
                              kRpcTimeout,
                              std::move(answered));
}

void Outbox::send_commit_point(NodeId node, ChunkId chunk, const WriteName& name) {
    commit_points_[node].emplace_back(chunk.value, to_wire(name));
    at_end(&points_asked_, &Outbox::send_commit_points);
}

void Outbox::send_commit_points() {
    for (auto& [node, points] : std::exchange(commit_points_, {})) {
        wire::CommitPointsT message;
        message.incarnation = host_.incarnation().value;
        message.points = std::move(points);
        const Bytes body = wire::encode<wire::CommitPoints>(message);
        // Not sent: told again later.
        if (!host_.outside().push_node(node, Method::commit_point, body)) on_.on_link_failed(node);
    }
}

void Outbox::ask_doubts(NodeId node) {
    if (doubts_told_.contains(node)) return;
    wire::GatherT message;
    message.incarnation = host_.incarnation().value;
    message.list_in_doubt = true;
    auto answered = [this, node](const RpcReply& rpc) {
        auto reply = rpc.status.is_ok() ? wire::decode<wire::GatherReply>(rpc.body)
                                        : Result<wire::GatherReplyT>(rpc.status);
        if (reply.is_ok() && reply->errc == 0) {
            doubts_told_.insert(node);
            std::vector<ChunkId> chunks;
            for (uint64_t chunk : reply->in_doubt) chunks.emplace_back(chunk);
            if (chunks.size() >= kListedInDoubt) {
                host_.loop().after(kListAgain, guarded([this, node] {
                                       doubts_told_.erase(node);
                                       if (host_.outside().node_up(node)) ask_doubts(node);
                                   }));
            }
            return on_.on_doubts(chunks);
        }
        // It may have been started as we were, and not be registered yet. Without a link: when that
        // is back.
        host_.loop().after(kDoubtsAgain, guarded([this, node] {
                               if (host_.outside().node_up(node)) ask_doubts(node);
                           }));
    };
    host_.outside().call_node(node,
                              Method::gather,
                              wire::encode<wire::Gather>(message),
                              {},
                              kRpcTimeout,
                              guarded(std::move(answered)));
}

// ------------------------------------------------------------------------------------------- metad

void Outbox::report(ChunkId chunk, Epoch epoch, std::vector<NodeId> failed, Errc why) {
    ++host_.stats().reports;
    wire::MemberFailureT failure;
    failure.chunk = chunk.value;
    failure.epoch = epoch.value;
    for (NodeId node : failed) {
        say(node, why, chunk);
        if (why == Errc::timeout || why == Errc::timedout)
            reported_silent_at_[node] = host_.loop().now();
        failure.failed.push_back(node.value);
    }
    failure.errc = static_cast<uint16_t>(why);
    reports_.push_back(std::move(failure));
    at_end(&reports_asked_, &Outbox::send_reports);
}

bool Outbox::is_reported_silent(NodeId node) const {
    const auto report = reported_silent_at_.find(node);
    return report != reported_silent_at_.end() && host_.loop().now() - report->second < kRpcTimeout;
}

// A node that is gone fails all its chunks, and may be gone for long.
void Outbox::say(NodeId node, Errc why, ChunkId chunk) {
    const Nanos now = host_.loop().now();
    const auto [said, first] = said_.try_emplace({node, why}, now);
    if (!first && now - said->second < kSayAgain) return;
    said->second = now;
    if (node == host_.self() && why == Errc::gap) {
        LFS_LOG(
            warn, "asking metad for another primary for chunk {} and maybe others", chunk.value);
        return;
    }
    LFS_LOG(warn,
            "cannot update the replica of chunk {} on {}, and maybe others: {}; reporting it to "
            "the leader",
            chunk.value,
            chunkd_name(node),
            errc_text(why));
}

void Outbox::ask_to_go_on(ChunkId chunk, Epoch epoch, const WriteName& left, NodeId holder) {
    wire::MemberFailureT question;
    question.chunk = chunk.value;
    question.epoch = epoch.value;
    question.errc = static_cast<uint16_t>(Errc::nodata);
    question.left = to_wire_ptr(left);
    question.holder = holder.value;
    reports_.push_back(std::move(question));
    at_end(&reports_asked_, &Outbox::send_reports);
}

void Outbox::send_reports() {
    wire::ReportMembersT message;
    for (wire::MemberFailureT& one : std::exchange(reports_, {})) {
        message.failures.push_back(std::make_unique<wire::MemberFailureT>(std::move(one)));
        if (message.failures.size() == kReportsPerMessage) {
            send_report(std::exchange(message, {}));
        }
    }
    if (!message.failures.empty()) send_report(std::move(message));
}

// The answer is configurations. Of a chunk that was reported for want of room, the same one without
// a joiner says that no node has any.
void Outbox::send_report(wire::ReportMembersT message) {
    message.node = host_.self().value;
    message.incarnation = host_.incarnation().value;
    std::map<uint64_t, uint64_t> for_room;  // epochs by chunk
    for (const auto& one : message.failures) {
        if (static_cast<Errc>(one->errc) == Errc::nospc) for_room[one->chunk] = one->epoch;
    }
    auto answered = [this,
                     for_room = std::move(for_room)](const Result<wire::ConfigReplyT>& reply) {
        if (!reply.is_ok()) return;
        on_.on_configs(*reply);
        for (const auto& grant : reply->grants) {
            const auto asked = grant ? for_room.find(grant->chunk) : for_room.end();
            if (asked == for_room.end() || asked->second != grant->epoch) continue;
            on_.on_full(ChunkId{grant->chunk}, grant->joiner != 0);
        }
    };
    wire::NodeOpUnion op;
    op.Set(std::move(message));
    host_.outside().call_metad(std::move(op), kReportTimeout, guarded(std::move(answered)));
}

void Outbox::ask_config(ChunkId chunk) {
    configs_wanted_.insert(chunk.value);
    at_end(&configs_asked_, &Outbox::send_config_requests);
}

// One message at a time: a change of many chunks is asked about in as few as the answers allow [38
// a million epochs]. So nobody waits in it: what metad does not say yet, because a member that was
// removed may still serve, is asked again.
void Outbox::send_config_requests() {
    if (asking_configs_ || configs_wanted_.empty()) return;
    asking_configs_ = true;
    wire::GetConfigsT message;
    message.node = host_.self().value;
    while (!configs_wanted_.empty() && message.chunks.size() < kConfigsPerMessage) {
        message.chunks.push_back(*configs_wanted_.begin());
        configs_wanted_.erase(configs_wanted_.begin());
    }
    auto answered = [this, asked = message.chunks](const Result<wire::ConfigReplyT>& reply) {
        configs_came(asked, reply);
    };
    wire::NodeOpUnion op;
    op.Set(std::move(message));
    host_.outside().call_metad(std::move(op), kReportTimeout, guarded(std::move(answered)));
}

void Outbox::configs_came(const std::vector<uint64_t>& asked,
                          const Result<wire::ConfigReplyT>& reply) {
    asking_configs_ = false;
    std::set<uint64_t> unsaid;
    if (reply.is_ok()) {
        on_.on_configs(*reply);
        unsaid.insert(asked.begin(), asked.end());
        for (const auto& grant : reply->grants) unsaid.erase(grant ? grant->chunk : 0);
        for (uint64_t chunk : reply->unknown) unsaid.erase(chunk);
    }
    if (!unsaid.empty()) {
        host_.loop().after(kTellAgain, guarded([this, unsaid] {
                               for (uint64_t chunk : unsaid) ask_config(ChunkId{chunk});
                           }));
    }
    for (uint64_t chunk : asked) {
        if (!unsaid.contains(chunk)) on_.on_answered(ChunkId{chunk}, reply.status());
    }
    send_config_requests();
}

}  // namespace lumeofs::replication
