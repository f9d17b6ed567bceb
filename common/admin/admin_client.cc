// SPDX-License-Identifier: Apache-2.0
#include "common/admin/admin_client.h"

#include <algorithm>
#include <utility>

#include "common/admin/asker.h"
#include "common/admin/leader_search.h"
#include "common/auth/keyrings.h"
#include "common/env/await.h"
#include "common/rpc/nng_transport.h"
#include "common/wire/codec.h"
#include "common/wire/messages.h"

namespace lumeofs {
namespace {

// The first attempt itself may be the reason for these refusals.
ApiAnswer as_repeat(ApiAnswer answer) {
    answer.is_repeat = true;
    if (answer.status != 404 && answer.status != 409 && answer.status != 412) return answer;
    const std::string text = answer.error_text() + AdminClient::kRepeatRemark;
    answer.json.set("error", answer.json["error"].set("message", text));
    return answer;
}

}  // namespace

struct AdminClient::Running {
    RealLoop loop;
    std::shared_ptr<auth::TokenKeys> keys;
    Nanos tickets_due = 0;
    std::vector<std::string> members;  // as the last leader said
    NngTransport transport{loop};
    std::optional<Asker> asker{std::in_place, loop, transport};
};

AdminClient::AdminClient(std::vector<std::string> metads,
                         const std::optional<auth::Token>& key,
                         bool is_ticket)
    : metads_(std::move(metads)), running_(std::make_unique<Running>()) {
    if (!key) return;
    const auto keys = running_->keys = std::make_shared<auth::TokenKeys>(auth::Tokens{*key});
    if (is_ticket) keys->keep_ticket(metads_[0], {{key->generation}, key->secret, Role::chunkd});
    running_->transport.use_keys(keys);
}

AdminClient::~AdminClient() {
    running_->loop.run_and_wait([this] { running_->asker.reset(); });
    running_->loop.stop();
}

ApiAnswer AdminClient::ask(const std::string& address, const ApiRequest& request) {
    return ask_all({address}, request)[0];
}

std::vector<ApiAnswer> AdminClient::ask_all(const std::vector<std::string>& addresses,
                                            const ApiRequest& request) {
    fetch_tickets(addresses);
    return send(addresses, request);
}

std::vector<ApiAnswer> AdminClient::send(const std::vector<std::string>& addresses,
                                         const ApiRequest& given) {
    ApiRequest request = given;
    const bool is_for_chunkd = request.path.ends_with("/verify");
    if (!volume.empty() && request.is_about_one_volume() && !is_for_chunkd)
        request.arguments.set("volume", volume);
    return await<std::vector<ApiAnswer>>(running_->loop, [&](auto done) {
        running_->asker->ask_all(addresses, request, request.patience(), done);
    });
}

// Any of them may be a chunkd. Without a ticket the question says what is wrong.
void AdminClient::fetch_tickets(const std::vector<std::string>& addresses) {
    Running& running = *running_;
    const auto is_metad = [this](const auto& one) { return std::ranges::count(metads_, one) != 0; };
    if (!running.keys || std::ranges::all_of(addresses, is_metad)) return;
    bool is_due = false;
    running.loop.run_and_wait([&] { is_due = running.loop.now() >= running.tickets_due; });
    if (!is_due) return;
    const ApiRequest request{"GET", "/login/tickets"};
    std::vector<ApiAnswer> answers = {ask_leader(request, 0)};
    if (!answers[0].raw) answers = send(metads_, request);
    for (const ApiAnswer& answer : answers) {
        const std::string raw = answer.raw.value_or("");
        const auto given = wire::decode<wire::KeysGiven>(Bytes(raw.begin(), raw.end()));
        if (!given) continue;
        running.loop.run_and_wait([&] {
            running.keys->take(*given);
            running.tickets_due = running.loop.now() + kMinute;
        });
    }
}

ApiAnswer AdminClient::ask_leader(const ApiRequest& request, Nanos patience, Json* leader) {
    if (metads_.empty()) return api_error(503, "no_leader", "no metadata server is known");
    Running& running = *running_;
    RealLoop& loop = running.loop;
    Nanos deadline = loop.now() + patience;
    const auto ask_one = [&running](const std::string& address, ApiDone done) {
        running.asker->ask(address, {"GET", "/raft/leader"}, kRpcTimeout, std::move(done));
    };
    bool is_repeat = false;
    // A leader that loses power is silent for longer than `patience`. Its successor is asked, but
    // not the same leader again, which may still be working on the order.
    bool awaits_successor = false;
    std::string failed_leader;
    ApiAnswer failure;
    // The pause grows, because each repetition of an order is an entry of the audit log.
    for (Nanos pause = 0;; pause = std::clamp(2 * pause, kAskForLeaderAgain, kSecond)) {
        const auto found = await<LeaderSearchResult>(loop, [&](auto done) {
            const auto keep_members = [&running, done](const LeaderSearchResult& result) {
                if (!result.address.empty()) running.members.clear();
                for (const Json& peer : result.leader["peers"].items())
                    running.members.push_back(peer.text());
                done(result);
            };
            loop.after(pause, [&, keep_members] {
                find_leader(loop, {ask_one, metads_, running.members, deadline}, keep_members);
            });
        });
        if (awaits_successor && (found.address.empty() || found.address == failed_leader))
            return failure;
        if (found.address.empty() && !found.metad_answered && found.refusal) return *found.refusal;
        if (found.address.empty()) {
            return api_error(503,
                             "no_leader",
                             "cannot reach a metadata leader (" + found.reasons + ")",
                             found.metad_answered ? "lumeofs status" : "");
        }
        if (leader != nullptr) *leader = found.leader;
        const ApiAnswer answer = send({found.address}, request)[0];
        // Each order may be given twice: it says what is to be.
        const bool gone =
            answer.error_code() == "no_leader" || answer.error_code() == "unreachable";
        if (!gone) return is_repeat ? as_repeat(answer) : answer;
        if (loop.now() > deadline) {
            failure = is_repeat ? as_repeat(answer) : answer;
            if (!request.is_order() || patience == 0 || awaits_successor) return failure;
            awaits_successor = true;
            failed_leader = found.address;
            deadline = loop.now() + patience;
        }
        is_repeat = request.is_order();
    }
}

}  // namespace lumeofs
