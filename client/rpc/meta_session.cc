// SPDX-License-Identifier: Apache-2.0
// MetaClient's other half: links, the search for the leader, the session and its lease time.
#include <algorithm>
#include <utility>

#include "client/rpc/meta_client.h"
#include "common/auth/keyrings.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kProbePause = 30 * kMillisecond;  // between asking two metads that are no leaders
constexpr size_t kOpensPerAttach = 16 * 1024;     // some 30 bytes each: all may not fit one frame

}  // namespace

MetaClient::MetaClient(
    Loop& loop, Transport& transport, Prng prng, const ClientOptions& options, MetaEvents events)
    : loop_(loop),
      prng_(prng),
      options_(options),
      events_(std::move(events)),
      later_timer_(loop),
      probe_timer_(loop),
      renew_timer_(loop),
      stop_timer_(loop),
      session_(new_session()),
      metads_(loop,
              transport,
              prng_,
              [this] { return hello_; },
              {[this](size_t at) { on_up(at); },
               [this](size_t at, uint64_t link) { on_down(at, link); },
               [this](size_t at, const RpcPush& push) { on_push(at, push); }}) {
    hello_.role = Role::client;
    hello_.cluster_id_high = options.cluster_id_high;
    hello_.cluster_id_low = options.cluster_id_low;
}

MetaClient::~MetaClient() = default;

void MetaClient::start() {
    clock_.cluster.guess(loop_.now(), loop_.wall_now());
    phase_ = Phase::searching;
    metads_.start(first_metads_);
}

void MetaClient::stop(Nanos patience, bool clean, std::function<void()> done) {
    stopped_ = std::move(done);
    requests_.clear();
    later_.clear();
    probe_timer_.stop();
    renew_timer_.stop();
    const bool closes = session_.number != 0 && (clean || leader_link() != nullptr);
    phase_ = Phase::stopped;
    stop_timer_.start(closes ? patience : 0, [this] { finish_stop(); });
    if (closes) close_session(clean);
}

// This needs no Attach, so all metads are asked: the leader may just have changed.
void MetaClient::close_session(bool repeats) {
    const auto waiting = std::make_shared<size_t>(0);
    const auto end = [this] { stop_timer_.start(0, [this] { finish_stop(); }); };
    for (size_t at = 0; at < metads_.size(); ++at) {
        if (metads_.link(at) == 0 || (!repeats && at != leader_)) continue;
        ++*waiting;
        wire::SessionOpUnion op;
        op.Set(wire::CloseSessionT{});
        ask(at, std::move(op), [=, this](const RpcReply& reply) {
            if (!stopped_) return;
            const Errc code = to_answer(reply).status.code();
            if (!repeats || code == Errc::ok || code == Errc::no_session) return end();
            if (--*waiting == 0) probe_timer_.start(kProbePause, [this] { close_session(true); });
        });
    }
    if (*waiting == 0) end();
}

void MetaClient::finish_stop() {
    probe_timer_.stop();
    metads_.stop();
    if (auto call = std::exchange(stopped_, nullptr)) call();
}

bool MetaClient::lease_valid() const { return loop_.now() < session_.lease_until; }

Connector* MetaClient::leader_link() const {
    return ready() && metads_.link(leader_) != 0 ? &metads_[leader_] : nullptr;
}

std::string MetaClient::leader_address() const {
    return ready() ? metads_.address(leader_) : std::string();
}

void MetaClient::observe_time(int64_t ctime_ns) { clock_.cluster.observe(loop_.now(), ctime_ns); }

// --- links

void MetaClient::on_up(size_t at) {
    if (phase_ == Phase::searching && !search_.asking && !probe_timer_.running()) {
        metads_.guess(metads_.guess().value_or(at));
        probe_next();
    }
}

void MetaClient::on_down(size_t at, uint64_t link) {
    for (auto& [id, request] : requests_) {
        if (request.sent_on == link) request.sent_on = 0;
    }
    if (ready() && leader_ == at) lost_leader(nullptr);
}

void MetaClient::on_push(size_t at, const RpcPush& push) {
    if (push.method == static_cast<uint16_t>(Method::leader_hello)) {
        auto hello = wire::decode<wire::LeaderHello>(push.body);
        if (!hello.is_ok() || hello->term < search_.hello_term || phase_ == Phase::stopped) return;
        const bool newer = hello->term > search_.hello_term;
        search_.hello_term = hello->term;
        if (ready() && leader_ == at && !newer) return;
        search(at);
    } else if (push.method == static_cast<uint16_t>(Method::recall)) {
        auto recall = wire::decode<wire::Recall>(push.body);
        if (!recall.is_ok() || recall->session != session_.number || !recall->session) return;
        if (!ready() || leader_ != at) recall->prefix_bytes = 0;  // an Attach ends that lease
        events_.on_recall(*recall);
    }
}

// --- the search

void MetaClient::search(std::optional<size_t> first) {
    if (phase_ == Phase::stopped) return;
    phase_ = Phase::searching;
    renew_timer_.stop();
    probe_timer_.stop();
    search_.asking = false;
    ++search_.question;
    metads_.guess(first);
    probe_next();
}

void MetaClient::lost_leader(const wire::MetaReplyT* reply) {
    if (ready()) LFS_LOG(info, "lost the leader at {}", metads_.address(leader_));
    search(reply != nullptr ? metads_.learn(reply->leader, reply->leader_address) : std::nullopt);
}

void MetaClient::probe_next() {
    if (search_.is_suspended) return;
    const std::optional<size_t> next = metads_.to_ask();
    metads_.guess(std::nullopt);
    if (next) return probe(*next);
    // Nobody is there: on_up() goes on.
}

void MetaClient::probe(size_t at) {
    metads_.pass(at);
    search_.asking = true;
    const uint64_t number = ++search_.question;
    if (session_.number != 0) {
        events_.before_attach();
        const auto declared = std::make_shared<Declared>(events_.declare());
        opens_.restart(number, declared->opens);
        return attach(at, number, declared);
    }
    wire::OpenSessionT op;
    op.client_id_high = session_.client_id_high;
    op.client_id_low = session_.client_id_low;
    op.host = options_.host;
    op.mount = options_.mount_path;
    op.volume = options_.volume;
    wire::SessionOpUnion request;
    request.Set(std::move(op));
    ask(at, std::move(request), [this, at, number, sent = loop_.now()](RpcReply reply) {
        on_probe(at, number, false, sent, std::move(reply));
    });
}

// Declares the opens, from the last on, in as many requests as it takes.
void MetaClient::attach(size_t at, uint64_t number, const std::shared_ptr<Declared>& left) {
    wire::AttachT op;
    op.number = number;
    op.locks_serial = left->locks_serial;
    op.crashed_writer = session_.crashed_writer;
    op.resumes = true;
    op.reports_use = true;
    op.reports_opens = true;
    if (process_.boot != 0) {
        op.process = std::make_unique<wire::ClientProcessT>();
        op.process->machine = process_.machine;
        op.process->boot = process_.boot;
        op.process->pid_namespace = process_.pid_namespace;
        op.process->pid = process_.pid;
    }
    op.directory_news = options_.follow != nullptr;
    for (size_t rows = 0; !left->opens.empty() && rows < kOpensPerAttach; ++rows) {
        wire::OpenRecordT& open = left->opens.back();
        if (open.locks) rows += 2 * (1 + open.locks->held.size() + open.locks->asked.size());
        op.opens.push_back(std::make_unique<wire::OpenRecordT>(std::move(open)));
        left->opens.pop_back();
    }
    op.more = !left->opens.empty();
    wire::SessionOpUnion request;
    request.Set(std::move(op));
    ask(at, std::move(request), [this, at, number, left, sent = loop_.now()](RpcReply reply) {
        const bool go_on = !left->opens.empty() && to_answer(reply).status.is_ok();
        if (!go_on) return on_probe(at, number, true, sent, std::move(reply));
        if (number == search_.question && phase_ == Phase::searching) attach(at, number, left);
    });
}

void MetaClient::ask(size_t at, wire::SessionOpUnion op, std::function<void(RpcReply)> done) {
    wire::SessionRequestT request;
    request.session = session_.number;
    request.op = std::move(op);
    ++counts_.requests_sent;
    metads_[at].call(static_cast<uint16_t>(Method::session),
                     wire::encode<wire::SessionRequest>(request),
                     {},
                     kRpcTimeout,
                     std::move(done));
}

void MetaClient::on_probe(size_t at, uint64_t number, bool attach, Nanos sent, RpcReply reply) {
    if (number != search_.question || phase_ != Phase::searching) return;
    search_.asking = false;
    MetaAnswer answer = to_answer(reply);
    if (answer.status.is_ok() && answer.reply.group != 0) return go_to_group(answer.reply);
    const bool wants_other = !options_.volume.empty() && options_.volume != kDefaultVolume;
    if (answer.status.is_ok() && wants_other && group_ == 0)
        answer.status = Status(Errc::not_found, "this cluster's release does not support volumes");
    const Errc code = answer.status.code();
    if (answer.status.is_ok()) {
        learn(answer.reply);
        // A leader of release 0.4.0 has not fenced the writes of the crashed client.
        if (attach && session_.crashed_writer != 0 && !answer.reply.fences_writers)
            return session_lost();
        if (attach) return become_ready(at, sent, answer.reply);
        session_.number = answer.reply.session;
        LFS_LOG(info, "session {} opened at {}", session_.number, metads_.address(at));
        return probe(at);
    }
    if (code == Errc::acces || code == Errc::not_found) {
        refused(answer.status);
        return probe_timer_.start(kBeat, [this] { probe_next(); });
    }
    if (attach && (code == Errc::no_session || code == Errc::fenced)) {
        metads_.guess(at);
        return session_lost();
    }
    if (attach && code == Errc::nolck) {
        events_.on_locks_lost(answer.reply.lost);
        metads_.guess(at);
    }
    // A leader that is not ready yet is asked again; another one only if it is known who leads.
    if (code == Errc::not_leader) {
        metads_.guess(metads_.learn(answer.reply.leader, answer.reply.leader_address));
    }
    if (code == Errc::unavailable || code == Errc::busy) {
        metads_.guess(at);
        const std::string why(answer.status.text());
        if (why != std::exchange(search_.refusal, why))
            LFS_LOG(info, "{} is not ready: {}", metads_.address(at), why);
    }
    // Two that send us to each other (an election is under way) must not keep us running in a
    // circle.
    const bool elsewhere = metads_.guess() && *metads_.guess() != at;
    if (elsewhere && ++search_.hint_hops <= metads_.size()) return probe_next();
    search_.hint_hops = 0;
    probe_timer_.start(kProbePause, [this] { probe_next(); });
}

// A name may be given to another volume later: this mount stays with the group.
void MetaClient::go_to_group(const wire::MetaReplyT& reply) {
    if (group_ == 0) events_.on_group(group_ = reply.group);
    search_.hello_term = 0;
    refusal_ = {};
    metads_.reconnect();
    learn(reply);
    probe_timer_.start(kProbePause, [this] { probe_next(); });
}

void MetaClient::become_ready(size_t at, Nanos sent, const wire::MetaReplyT& reply) {
    const bool expired = !lease_valid();
    LFS_LOG(info, "found the leader at {}", metads_.address(at));
    phase_ = Phase::ready;
    refusal_ = {};
    exported_ = reply.exported ? std::make_unique<wire::ExportT>(*reply.exported) : nullptr;
    leader_ = at;
    session_.extend(sent, reply);
    renew_timer_.repeat(kBeat, [this] { renew(); });
    const bool lapsed = std::exchange(session_.writer, reply.writer) != reply.writer;
    session_.crashed_writer = 0;
    session_.can_be_continued = reply.fences_writers;
    recorder_->session_changed();
    for (uint64_t ino : reply.lost) events_.on_lease_gone(InodeId{ino});
    if (lapsed) events_.on_lapsed();
    renew();  // first: then a session that had lapsed is back for later leaders, too
    resend_all();
    events_.on_attached();
    if (expired) events_.on_lease();
}

// --- the session

MetaClient::Session MetaClient::new_session() {
    Session session;
    session.client_id_high = prng_.next();
    session.client_id_low = prng_.next() | 1;
    return session;
}

void MetaClient::Session::extend(Nanos sent, const wire::MetaReplyT& reply) {
    roomy = reply.roomy;
    logs_changes = reply.logs_changes;
    nearly_full = reply.nearly_full;
    if (reply.lease_time_ns == 0) return;  // it was not
    lease_until = std::max(lease_until, sent + shortened(static_cast<Nanos>(reply.lease_time_ns)));
}

void MetaClient::session_lost() {
    LFS_LOG(
        warn, "session {} was ended by the cluster: unconfirmed operations fail", session_.number);
    ++counts_.sessions_lost;
    session_ = new_session();
    recorder_->session_changed();
    for (uint32_t slot = 0; slot < kSlotsPerSession; ++slot) recorder_->slot_released(slot);
    slots_.reset();
    search_.hello_term = 0;  // metads that were put back count their terms anew
    for (auto& queue : wants_slot_) queue.clear();
    std::vector<MetaDone> failed;
    for (auto it = requests_.begin(); it != requests_.end();) {
        Request& request = it->second;
        const bool in_doubt = request.kind == Kind::mutation && request.tries > 0;
        const bool bound = request.kind == Kind::session || request.change != Change::plain;
        request.sent_on = 0;
        request.slot.reset();
        if (in_doubt || bound) {
            failed.push_back(std::move(request.done));
            it = requests_.erase(it);
        } else {
            request.try_number = 0;
            ++it;
        }
    }
    search(metads_.guess());
    events_.on_session_lost();
    for (MetaDone& done : failed) {
        done({Status(Errc::no_session, "the session was ended while the request was under way"),
              {},
              1});
    }
}

void MetaClient::refused(const Status& why) {
    const bool is_news = std::exchange(refusal_, why).is_ok();
    if (is_news) LFS_LOG(error, "{}", why.text());
    if (is_news && session_.number != 0) session_lost();
    for (auto& [id, request] : std::exchange(requests_, {})) request.done({why, {}, 0});
}

std::string MetaClient::refusal() const {
    return refusal_.is_ok() ? metads_.refusal() : std::string(refusal_.text());
}

void MetaClient::renew_now() {
    if (ready()) renew();
}

void MetaClient::renew() {
    if (leader_link() == nullptr) return;
    wire::RenewT op;
    events_.report_load(&op);
    op.opens = opens_.report(events_.files_in_use());
    for (const uint32_t pid : std::exchange(session_.missing_pids, {})) {
        if (process_.has_exited && process_.has_exited(pid)) op.exited_pids.push_back(pid);
    }
    if (session_.wants_activity && report_activity)
        op.activity = std::make_unique<wire::ActivityT>(report_activity());
    op.nodes_version = nodes_version_;
    if (options_.keys) op.keys = options_.keys->held();
    wire::SessionOpUnion request;
    request.Set(std::move(op));
    ask(leader_,
        std::move(request),
        [this, number = metads_.link(leader_), sent = loop_.now()](RpcReply reply) {
            on_renewed(number, sent, std::move(reply));
        });
    events_.on_beat();
}

void MetaClient::on_renewed(uint64_t link, Nanos sent, RpcReply reply) {
    if (!ready() || metads_.link(leader_) != link) return;
    MetaAnswer answer = to_answer(reply);
    const Errc code = answer.status.code();
    if (answer.status.is_ok()) {
        const bool expired = !lease_valid();
        session_.extend(sent, answer.reply);
        session_.wants_activity = answer.reply.wants_activity;
        session_.cluster_stop = answer.reply.stop;
        session_.missing_pids = answer.reply.missing_pids;
        opens_.acknowledge(answer.reply.open_report);
        learn(answer.reply);
        if (expired) events_.on_lease();
    } else if (code == Errc::no_session || code == Errc::fenced) {
        session_lost();
    } else if (code == Errc::acces) {
        refused(answer.status);
    } else if (code == Errc::not_leader || code == Errc::timeout || code == Errc::disconnected ||
               code == Errc::unavailable) {
        // A leader that does not answer may hang: ask the others (and then it again).
        lost_leader(&answer.reply);
    }
}

void MetaClient::learn(const wire::MetaReplyT& reply) {
    clock_.heard_at = loop_.now();
    // For the life of the mount: the hello of every later connection says it, and a metad of
    // another cluster refuses it.
    if (hello_.cluster_id_low == 0 && hello_.cluster_id_high == 0) {
        hello_.cluster_id_high = reply.cluster_id_high;
        hello_.cluster_id_low = reply.cluster_id_low;
    }
    if (reply.cluster_time_ns != 0)
        clock_.cluster.follow(loop_.now(), reply.cluster_time_ns, reply.clock_lead_ns);
    if (reply.keys && options_.keys) options_.keys->take(*reply.keys);
    if (reply.nodes_version != 0) nodes_version_ = reply.nodes_version;
    for (const auto& node : reply.nodes) {
        if (node->role == static_cast<uint8_t>(Role::metad)) {
            metads_.learn(node->node, node->address);
        } else {
            events_.on_node(*node);
        }
    }
    if (reply.attr) observe_time(reply.attr->ctime_ns);
    session_.logs_changes |= reply.logs_changes;
}

}  // namespace lumeofs::client
