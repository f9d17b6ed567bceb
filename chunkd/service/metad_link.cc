// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/metad_link.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/release.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::chunkd {

namespace {

constexpr Nanos kAskAgain = 50 * kMillisecond;
constexpr Nanos kRefusedAgain = 2 * kSecond;
constexpr Nanos kOthersPatience = 250 * kMillisecond;
// A lost goodbye makes a restart look like a crash. While a metad is up, an election is waited for.
constexpr Nanos kGoodbyePatience = 3 * kSecond, kGoodbyePatienceAlone = 500 * kMillisecond;

template <typename Message>
std::shared_ptr<Bytes> node_request(Message message) {
    wire::NodeRequestT request;
    request.op.Set(std::move(message));
    return std::make_shared<Bytes>(wire::encode<wire::NodeRequest>(request));
}

}  // namespace

MetadLink::MetadLink(
    Loop& loop, Transport& transport, Prng prng, MetadLinkOptions options, MetadLinkEvents events)
    : loop_(loop),
      prng_(prng),
      options_(std::move(options)),
      events_(std::move(events)),
      metads_(loop,
              transport,
              prng_,
              options_.hello,
              {{}, {}, [this](size_t at, const RpcPush& push) { on_push(at, push); }}),
      timer_(loop) {}

void MetadLink::on_push(size_t at, const RpcPush& push) {
    if (push.method == static_cast<uint16_t>(Method::adopt_config)) {
        auto made = wire::decode<wire::ConfigReply>(push.body);
        if (made.is_ok() && registered_ && !stopping_) events_.on_configs(*made);
        return;
    }
    if (push.method != static_cast<uint16_t>(Method::leader_hello)) return;
    metads_.guess(known_ = at);
    if (registered_) beat_soon();
}

MetadLink::~MetadLink() { lifetime_.end(); }

void MetadLink::start() {
    metads_.start(options_.addresses);
    attempt_ = prng_.next();
    try_register();
}

void MetadLink::stop(bool goodbye, std::function<void()> done) {
    timer_.stop();
    stopping_ = true;
    lifetime_.restart();  // answers that are still to come find nobody
    auto finish = [this, done = std::move(done), called = std::make_shared<bool>(false)] {
        if (std::exchange(*called, true)) return;
        lifetime_.restart();
        metads_.stop();
        if (done) done();
    };
    if (!goodbye || !registered_) {
        loop_.post(lifetime_.guard(finish));
        return;
    }
    wire::HeartbeatT last;
    events_.fill_heartbeat(&last);
    last.sent_ns = loop_.now();
    last.goodbye = true;
    const Nanos patience = metads_.to_ask() ? kGoodbyePatience : kGoodbyePatienceAlone;
    ask<wire::HeartbeatReply>(node_request(std::move(last)),
                              loop_.now() + patience,
                              [finish](const Result<wire::HeartbeatReplyT>&) { finish(); });
}

// Every reply of metad has the same fields for an error and for who leads.
template <typename Reply>
void MetadLink::ask(std::shared_ptr<Bytes> body,
                    Nanos deadline,
                    std::function<void(Result<typename Reply::NativeTableType>)> done) {
    const Nanos left = deadline - loop_.now();
    if (left <= 0) return done(Status(Errc::timeout, "no metad leader has answered"));
    auto again = [this, body, deadline, done, alive = lifetime_.watch()] {
        loop_.after(kAskAgain, [this, body, deadline, done, alive] {
            if (!alive.expired()) ask<Reply>(body, deadline, done);
        });
    };
    const std::optional<size_t> up = metads_.to_ask();
    if (!up) return again();
    const size_t at = *up;
    // A metad that does not lead says so at once. A silent one must not cost the time in which the
    // leader could be heard again, maybe another way, before our lease is over.
    const Nanos patience = !known_ || at == known_ ? left : std::min(left, kOthersPatience);
    metads_[at].call(static_cast<uint16_t>(Method::node),
                     *body,
                     {},
                     patience,
                     lifetime_.guard([this, at, done, again](RpcReply rpc) {
                         if (!rpc.status.is_ok()) {
                             metads_.pass(at);
                             return again();
                         }
                         auto reply = wire::decode<Reply>(rpc.body);
                         if (!reply.is_ok()) return done(reply.status());
                         const Errc errc = static_cast<Errc>(reply->errc);
                         if (errc == Errc::not_leader || errc == Errc::unavailable) {
                             const auto named = metads_.learn(reply->leader, reply->leader_address);
                             metads_.pass(at);
                             if (named) metads_.guess(known_ = named);
                             return again();
                         }
                         metads_.guess(known_ = at);
                         done(std::move(reply));
                     }));
}

void MetadLink::try_register() {
    registered_ = false;
    wire::RegisterT message;
    events_.fill_register(&message);
    message.attempt = attempt_;
    ask<wire::RegisterReply>(node_request(std::move(message)),
                             loop_.now() + kRpcTimeout,
                             [this, attempt = attempt_](Result<wire::RegisterReplyT> reply) {
                                 if (attempt == attempt_) registered(std::move(reply));
                             });
}

void MetadLink::registered(Result<wire::RegisterReplyT> reply) {
    if (stopping_) return;
    // Only a leader of the previous release serves in such a format. The next leader may raise it.
    if (reply.is_ok() && reply->errc == 0 && reply->format < own_release().oldest_format)
        reply = Status(Errc::busy, own_release().check_format(reply->format).text());
    if (!reply.is_ok() || reply->errc != 0) {
        const Errc errc = reply.is_ok() ? static_cast<Errc>(reply->errc) : reply.code();
        const std::string text = reply.is_ok() ? reply->text : std::string(reply.status().text());
        if (errc == Errc::config || errc == Errc::inval) {
            events_.on_refused(
                Status(Errc::config, "metad refuses to register this chunkd: " + text));
            return;
        }
        // Troubles that a person can mend while we wait are logged once.
        const bool refused = errc == Errc::conflict || errc == Errc::busy || errc == Errc::perm ||
                             errc == Errc::exist;
        if (!refused) {
            LFS_LOG(info, "not registered yet: {}", Status(errc, text).to_string());
        } else if (std::exchange(refusal_, text) != text) {
            LFS_LOG(error, "not registered: {}", text);
        }
        // After a mistaken recovery, another metad may lead a newer copy of the group.
        if (errc == Errc::conflict) metads_.guess(++conflicts_ % metads_.size());
        timer_.start(refused ? kRefusedAgain : 2 * kAskAgain, [this] { try_register(); });
        return;
    }
    refusal_.clear();
    registered_ = true;
    lease_until_ = 0;
    learn_metads(reply->nodes);
    events_.on_registered(*reply);
    if (registered_ && !stopping_) beat();
}

std::string MetadLink::address() const {
    const std::optional<size_t> at = metads_.to_ask();
    return at ? metads_.address(*at) : "";
}

void MetadLink::beat_soon() {
    if (!registered_ || stopping_) return;
    if (beating_) {
        beat_again_ = true;
        return;
    }
    loop_.at_end_of_batch(lifetime_.guard([this] {
        if (registered_ && !stopping_ && !beating_) beat();
    }));
}

void MetadLink::beat() {
    beating_ = true;
    beat_again_ = false;
    timer_.stop();
    wire::HeartbeatT message;
    events_.fill_heartbeat(&message);
    // A repeat of this message carries the same time: the lease counts from the first send.
    message.sent_ns = loop_.now();
    ask<wire::HeartbeatReply>(node_request(std::move(message)),
                              loop_.now() + options_.beat,
                              [this, attempt = attempt_](Result<wire::HeartbeatReplyT> reply) {
                                  if (attempt == attempt_) beaten(std::move(reply));
                              });
}

void MetadLink::beaten(Result<wire::HeartbeatReplyT> reply) {
    beating_ = false;
    if (stopping_ || !registered_) return;
    const Errc errc = reply.is_ok() ? static_cast<Errc>(reply->errc) : reply.code();
    if (errc == Errc::fenced || errc == Errc::not_found) {
        // This start is not known (any more): the next one begins, in this process.
        LFS_LOG(warn, "metad does not know this start of ours: registering again");
        return register_anew();
    }
    if (errc == Errc::ok && reply->format < own_release().oldest_format) return register_anew();
    if (errc != Errc::ok) {
        ++beats_.failed;
        logged_term_ = 0;
        events_.on_beat_lost();
        timer_.start(2 * kAskAgain, [this] { beat(); });
        return;
    }
    note_answer(*reply);
    learn_metads(reply->nodes);
    // First what must be obeyed, then the time in which we may serve.
    events_.on_beat(*reply);
    renew_lease(*reply);
    if (beat_again_) return beat();
    const Nanos pause = options_.in_step ? until_in_step(loop_, options_.beat) : options_.beat;
    timer_.start(pause, [this] { beat(); });
}

void MetadLink::renew_lease(const wire::HeartbeatReplyT& reply) {
    if (reply.lease_ns == 0 || reply.sent_ns > loop_.now()) return;
    const auto lease = static_cast<Nanos>(std::min<uint64_t>(reply.lease_ns, INT64_MAX / 2));
    lease_until_ = std::max(lease_until_, reply.sent_ns + shortened(lease));
}

void MetadLink::register_anew() {
    if (registered_) restart();
}

void MetadLink::restart() {
    if (stopping_) return;
    timer_.stop();
    beating_ = false;
    lease_until_ = 0;
    attempt_ = prng_.next();
    try_register();
}

std::vector<std::string> MetadLink::addresses() const {
    std::vector<std::string> all;
    for (size_t at = 0; at < metads_.size(); ++at) all.push_back(metads_.address(at));
    return all;
}

void MetadLink::learn_metads(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes) {
    for (const auto& node : nodes) {
        if (node->role == static_cast<uint8_t>(Role::metad))
            metads_.learn(node->node, node->address);
    }
}

// A line for the first answer after a start, a loss or an election, and one a minute.
void MetadLink::note_answer(const wire::HeartbeatReplyT& reply) {
    ++beats_.answered;
    if (std::exchange(logged_term_, reply.term) == reply.term && loop_.now() - logged_at_ < kMinute)
        return;
    logged_at_ = loop_.now();
    LFS_LOG(info,
            "heartbeat answered by {}, lease {} ms",
            metad_name(NodeId{reply.leader}),
            reply.lease_ns / kMillisecond);
}

void MetadLink::call(wire::NodeOpUnion op,
                     Nanos timeout,
                     std::function<void(Result<wire::ConfigReplyT>)> done) {
    wire::NodeRequestT request;
    request.op = std::move(op);
    ask<wire::ConfigReply>(std::make_shared<Bytes>(wire::encode<wire::NodeRequest>(request)),
                           loop_.now() + timeout,
                           std::move(done));
}

}  // namespace lumeofs::chunkd
