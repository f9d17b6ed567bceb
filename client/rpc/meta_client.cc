// SPDX-License-Identifier: Apache-2.0
// Requests: slots, tries, answers. The session and the search for the leader: meta_session.cc.
#include "client/rpc/meta_client.h"

#include <algorithm>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"
#include "common/wire/method.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kBackoffMin = 10 * kMillisecond;
constexpr Nanos kBackoffMax = 500 * kMillisecond;
constexpr Nanos kTryMax = 8 * kSecond;

// The file of which the leader must know. A Release is sent only when it does.
std::optional<InodeId> file_of(const wire::SessionOpUnion& op) {
    uint64_t ino = 0;
    if (const auto* open = op.AsOpen()) ino = open->ino;
    if (const auto* acquire = op.AsAcquireLease()) ino = acquire->ino;
    if (const auto* pages = op.AsSharePages()) ino = pages->ino;
    if (const auto* locks = op.AsLocks()) ino = locks->ino;
    if (const auto* back = op.AsGiveBack()) ino = back->ino;
    return ino != 0 ? std::optional(InodeId{ino}) : std::nullopt;
}

bool concerns(const wire::MutationOpUnion& op, InodeId ino) {
    const wire::Footprint print = wire::footprint_of(op);
    return print.write_lease == ino || std::ranges::count(print.inodes, ino) > 0 ||
           std::ranges::count(print.names, ino, &wire::Footprint::Name::parent) > 0;
}

}  // namespace

MetaAnswer to_answer(const RpcReply& reply) {
    MetaAnswer answer;
    answer.status = reply.status;
    if (reply.body.empty()) {
        if (reply.status.is_ok()) answer.status = Status(Errc::corrupt, "empty answer");
        return answer;
    }
    auto decoded = wire::decode<wire::MetaReply>(reply.body);
    if (!decoded.is_ok()) {
        if (reply.status.is_ok()) answer.status = decoded.status();
        return answer;
    }
    answer.reply = std::move(*decoded);
    if (answer.reply.errc != 0) {
        answer.status = Status(static_cast<Errc>(answer.reply.errc), answer.reply.text);
    }
    return answer;
}

uint64_t MetaClient::mutate(Change change,
                            const Caller& caller,
                            wire::MutationOpUnion op,
                            MetaDone done) {
    Request request;
    request.kind = Kind::mutation;
    request.change = change;
    request.call = request.fate = caller.fate;
    request.pid = caller.pid;
    request.request = caller.request;
    request.mutation = std::make_shared<wire::MutationT>();
    request.mutation->caller = to_wire(caller);
    request.mutation->op = std::move(op);
    request.done = std::move(done);
    const InodeId file = wire::footprint_of(request.mutation->op).write_lease;
    const bool overtakes =
        change == Change::recovery || (planted_bug("client.change_overtakes_log") && !file);
    return submit(std::move(request), overtakes ? std::nullopt : std::optional(file));
}

void MetaClient::send_batch(wire::BatchT batch, MetaDone done) {
    Request request;
    request.kind = Kind::mutation;
    request.change = Change::leased;
    request.mutation = std::make_shared<wire::MutationT>();
    request.mutation->batch = std::make_unique<wire::BatchT>(std::move(batch));
    request.done = std::move(done);
    submit(std::move(request), std::nullopt);
}

std::vector<MetaDone> MetaClient::withdraw(const Selector& selects) {
    std::vector<MetaDone> withdrawn;
    for (auto it = requests_.begin(); it != requests_.end();) {
        Request& request = it->second;
        if (!request.mutation || !selects(request.change, *request.mutation, request.pid)) {
            ++it;
            continue;
        }
        if (request.slot) release_slot(*request.slot);
        withdrawn.push_back(std::move(request.done));
        it = requests_.erase(it);
    }
    return withdrawn;
}

void MetaClient::submit_query(const Caller& caller,
                              wire::QueryOpUnion op,
                              MetaDone done,
                              bool ahead) {
    ahead = ahead || (op.AsReadDir() && planted_bug("client.listing_overtakes_log"));
    Request request;
    request.query = std::make_shared<wire::QueryT>();
    const auto* xattr = op.AsGetXattr();
    bool whole_log = op.AsGetPath() || (xattr && xattr->name == kDirstatName);
    if (const InodeId number = wire::subject_of(op); ViewNumbers::is_view(number)) {
        const std::optional<Seen> seen = views.find(number);
        if (!seen) return done({Status(Errc::stale), {}, 0});
        *wire::subject_field(op) = seen->ino.value;
        request.query->view = seen->view;
        request.query->caches_views = true;
        ahead = wire::is_snapshot(seen->view);
        whole_log = true;
        done = [this, seen, done = std::move(done)](MetaAnswer answer) {
            views.rename(*seen, &answer.reply);
            done(std::move(answer));
        };
    }
    const InodeId subject = whole_log ? InodeId{} : wire::subject_of(op);
    request.call = caller.fate;
    request.query->caller = to_wire(caller);
    request.query->op = std::move(op);
    request.done = std::move(done);
    submit(std::move(request), ahead ? std::nullopt : std::optional(subject));
}

void MetaClient::submit_session_request(wire::SessionOpUnion op, MetaDone done) {
    const std::optional<InodeId> file = file_of(op);
    Request request;
    request.kind = Kind::session;
    request.session = std::make_shared<wire::SessionRequestT>();
    request.session->op = std::move(op);
    request.done = std::move(done);
    submit(std::move(request), file);
}

uint64_t MetaClient::submit(Request request, std::optional<InodeId> behind_log) {
    const uint64_t id = ++last_number_;
    if (phase_ == Phase::stopped) return id;  // after stop() nothing is answered any more
    const auto left = [this, id](const Status& status) { log_has_left(id, status); };
    if (!refusal_.is_ok() && !refusing_timer_.running()) {
        refusing_timer_.start(kBackoffMin, [this] {
            if (!refusal_.is_ok()) refused(Status(refusal_));
        });
    }
    // A mutation that a replay repeats may wait for the recall of a file.
    const bool serves_recall =
        request.change == Change::leased || (request.session && request.session->op.AsGiveBack());
    request.behind_log = behind_log && ((!serves_recall && recorder_->wait_for_replay(left)) ||
                                        events_.wait_for_log(*behind_log, left));
    requests_.emplace(id, std::move(request));
    if (ready()) try_send(id);
    return id;
}

// A change may rest on those before it: a rename on the data of its file.
void MetaClient::log_has_left(uint64_t id, const Status& status) {
    const auto found = requests_.find(id);
    if (found == requests_.end()) return;
    Request& request = found->second;
    request.behind_log = false;
    const bool plain = request.kind == Kind::mutation && request.change == Change::plain;
    plain && !status.is_ok() ? finish(id, {status, {}, 0}) : try_send(id);
}

std::optional<SlotTable::Slot> MetaClient::slot_of(uint64_t request) const {
    auto it = requests_.find(request);
    if (it == requests_.end() || !it->second.slot) return std::nullopt;
    return SlotTable::Slot{it->second.mutation->slot, it->second.mutation->sequence};
}

bool MetaClient::take_slot(uint64_t id, Request& request) {
    const bool urgent = request.change != Change::plain;
    auto slot = slots_.acquire(urgent);
    if (!slot) {
        auto& queue = wants_slot_[urgent ? 0 : 1];
        if (std::find(queue.begin(), queue.end(), id) == queue.end()) queue.push_back(id);
        return false;
    }
    request.slot = slot->number;
    request.mutation->session = session_.number;
    request.mutation->slot = slot->number;
    request.mutation->sequence = slot->sequence;
    return true;
}

void MetaClient::try_send(uint64_t id) {
    auto it = requests_.find(id);
    Connector* link = leader_link();
    if (it == requests_.end() || link == nullptr) return;
    Request& request = it->second;
    if (request.behind_log) return;
    if (request.sent_on == metads_.link(leader_)) return;  // under way there
    if (request.tries == 0 && !is_waited_for(request.fate)) {
        return finish(id, {Status(Errc::canceled, "nobody waits for it any more"), {}, 0});
    }
    if (request.tries == 0 && request.pid != 0) {
        if (Status may = events_.may_change(request.pid); !may.is_ok())
            return finish(id, {may, {}, 0});
    }
    Method method = Method::query;
    Bytes body;
    switch (request.kind) {
        case Kind::mutation: {
            const bool is_new = !request.slot;
            if (is_new && !take_slot(id, request)) return;
            has_begun(request.fate);
            method = Method::mutation;
            body = wire::encode<wire::Mutation>(*request.mutation);
            if (is_new) recorder_->mutation_sent(*request.mutation, body, request.request);
            break;
        }
        case Kind::query:
            request.query->session = session_.number;
            body = wire::encode<wire::Query>(*request.query);
            break;
        case Kind::session:
            method = Method::session;
            request.session->session = session_.number;
            body = wire::encode<wire::SessionRequest>(*request.session);
            break;
    }
    if (request.tries > 0) ++counts_.retries;
    const int doublings = std::min(request.tries, 2);
    const Nanos timeout = std::min(kRpcTimeout << doublings, kTryMax);
    ++request.tries;
    request.sent_on = metads_.link(leader_);
    request.try_number = ++last_number_;
    ++counts_.requests_sent;
    link->call(static_cast<uint16_t>(method),
               std::move(body),
               {},
               timeout,
               [this, id, number = request.try_number](RpcReply reply) {
                   on_reply(id, number, std::move(reply));
               });
}

void MetaClient::on_reply(uint64_t id, uint64_t try_number, RpcReply reply) {
    auto it = requests_.find(id);
    if (it == requests_.end() || it->second.try_number != try_number) return;
    Request& request = it->second;
    const uint64_t link = request.sent_on;
    request.sent_on = 0;
    // While we search, the attach under way declares what we held when it was sent: a lease in this
    // answer is not among it, and the leader takes it back [27]. Asked again once we are attached.
    if (!ready()) return;
    MetaAnswer answer = to_answer(reply);
    answer.tries = request.tries;
    const Errc code = answer.status.code();
    const bool from_leader = ready() && link == metads_.link(leader_);
    if (code == Errc::not_leader) {
        if (from_leader) {
            lost_leader(&answer.reply);
        } else if (ready()) {
            again_later(id);
        }
        return;
    }
    if (code == Errc::no_session || code == Errc::fenced) {
        // Every request here carries the present session: earlier ones ended with their session.
        if (session_.number != 0) session_lost();
        return;
    }
    if (!is_answer(code) && !answer.reply.waits_for_start) {
        request.refusal = answer.reply.text;
        return again_later(id);
    }
    learn(answer.reply);
    if (code == Errc::dquot && request.slot && !std::exchange(request.exceeded_quota, true) &&
        events_.wait_for_quota([this, id] { log_has_left(id, Status()); })) {
        request.behind_log = true;
        release_slot(*request.slot);
        request.slot.reset();
        return pass_slot();
    }
    if (answer.reply.quota || answer.reply.owner_quotas || !answer.reply.quota_states.empty())
        events_.on_quota(answer.reply);
    if (!request.query || request.query->view == wire::kLiveView) {
        events_.lay_log_over(answer.reply.attr.get());
        for (const auto& entry : answer.reply.entries) events_.lay_log_over(entry->attr.get());
    }
    finish(id, std::move(answer));
}

// While searching nothing needs to be done: becoming ready sends all that has no try under way.
void MetaClient::again_later(uint64_t id) {
    Request& request = requests_.at(id);
    request.backoff = std::clamp(request.backoff * 2, kBackoffMin, kBackoffMax);
    const Nanos wait = request.backoff / 2 +
                       static_cast<Nanos>(prng_.below(static_cast<uint64_t>(request.backoff / 2)));
    const Nanos when = loop_.now() + wait;
    later_[when].push_back(id);
    if (!later_timer_.running() || later_.begin()->first == when) {
        later_timer_.start(wait, [this] { run_later(); });
    }
}

void MetaClient::run_later() {
    while (!later_.empty() && later_.begin()->first <= loop_.now()) {
        std::vector<uint64_t> due = std::move(later_.begin()->second);
        later_.erase(later_.begin());
        for (uint64_t id : due) try_send(id);
    }
    if (later_.empty()) return;
    later_timer_.start(later_.begin()->first - loop_.now(), [this] { run_later(); });
}

// The slot keeps the answer at the leader until the callback has drawn its consequences (J2).
void MetaClient::finish(uint64_t id, MetaAnswer answer) {
    const Request request = std::move(requests_.extract(id).mapped());
    if (request.slot && answer.status.is_ok() && is_waited_for(request.fate))
        recorder_->mutation_succeeded(*request.mutation, answer.reply, request.request);
    const uint64_t sessions_lost = counts_.sessions_lost;
    request.done(std::move(answer));
    if (!request.slot || counts_.sessions_lost != sessions_lost) return;
    release_slot(*request.slot);
    pass_slot();
}

void MetaClient::release_slot(uint32_t slot) {
    recorder_->slot_released(slot);
    slots_.release(slot);
}

// Urgent first; a normal one takes the slot only if it is not a reserved one. It goes past those
// that nobody waits for any more.
void MetaClient::pass_slot() {
    for (auto& queue : wants_slot_) {
        while (!queue.empty() && ready()) {
            const uint64_t next = queue.front();
            queue.pop_front();
            try_send(next);
            if (requests_.contains(next)) return;
        }
    }
}

void MetaClient::resend_all() {
    later_.clear();
    for (auto& queue : wants_slot_) queue.clear();
    std::vector<uint64_t> ids;
    ids.reserve(requests_.size());
    for (const auto& [id, request] : requests_) ids.push_back(id);
    for (uint64_t id : ids) try_send(id);
}

std::string MetaClient::waits_for() const {
    if (!refusal().empty()) return "a metad that accepts this client: " + refusal();
    if (!ready()) {
        return session_.number == 0
                   ? "a metadata leader that opens a session"
                   : "the metadata leader (" + std::to_string(metads_.size()) + " asked)";
    }
    const std::string leader = "the metadata leader " + leader_address();
    for (const auto& [id, request] : requests_) {
        if (!request.refusal.empty()) return leader + ", which says: " + request.refusal;
    }
    return leader;
}

std::string MetaClient::waits_for(InodeId ino, const FatePtr& call, bool is_logged) const {
    const auto is_awaited = [&](const Request& request) {
        if (request.call) return request.call == call;
        if (request.mutation) return concerns(request.mutation->op, ino);
        if (request.query) return wire::subject_of(request.query->op) == ino;
        return file_of(request.session->op) == ino;
    };
    const Request* batch = nullptr;
    const Request* awaited = nullptr;
    for (const auto& [id, request] : requests_) {
        if (request.mutation && request.mutation->batch) {
            batch = &request;
        } else if (is_awaited(request)) {
            is_logged |= request.behind_log;
            if (!request.behind_log && !awaited) awaited = &request;
        }
    }
    if (!awaited && is_logged) awaited = batch;
    if (!awaited) return {};
    if (!ready() || !refusal().empty()) return waits_for();
    return "the metadata leader " + leader_address() +
           (awaited->refusal.empty() ? "" : ", which says: " + awaited->refusal);
}

}  // namespace lumeofs::client
