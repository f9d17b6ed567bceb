// SPDX-License-Identifier: Apache-2.0
#include "common/admin/admin_client.h"

#include <set>
#include <utility>

#include "common/admin/asker.h"
#include "common/env/await.h"
#include "common/rpc/nng_transport.h"

namespace lumeofs {
namespace {

constexpr Nanos kSeekAgain = 100 * kMillisecond;

}  // namespace

struct AdminClient::Found {
    std::string address;  // "": nobody leads
    Json leader;
    std::string reasons;
    bool anybody = false;
};

struct AdminClient::Running {
    RealLoop loop;
    NngTransport transport{loop};
    std::optional<Asker> asker{std::in_place, loop, transport};
};

struct AdminClient::Search {
    std::function<void(Found)> done;
    std::set<std::string> asked;
    size_t answered = 0;
    Found found;
};

AdminClient::AdminClient(std::vector<std::string> metads)
    : metads_(std::move(metads)), running_(std::make_unique<Running>()) {}

AdminClient::~AdminClient() {
    running_->loop.run_and_wait([this] { running_->asker.reset(); });
    running_->loop.stop();
}

ApiAnswer AdminClient::ask(const std::string& address, const ApiRequest& request) {
    return ask_all({address}, request)[0];
}

std::vector<ApiAnswer> AdminClient::ask_all(const std::vector<std::string>& addresses,
                                            const ApiRequest& request) {
    return await<std::vector<ApiAnswer>>(running_->loop, [&](auto done) {
        running_->asker->ask_all(addresses, request, request.patience(), done);
    });
}

void AdminClient::seek(const std::shared_ptr<Search>& search, const std::string& address) {
    if (address.empty() || !search->asked.insert(address).second) return;
    auto answered = [this, search, address](const ApiAnswer& answer) {
        if (!search->done) return;
        if (answer.is_ok())
            return std::exchange(search->done, {})({address, answer.json, "", true});
        Found& found = search->found;
        const bool metad = answer.error_code() == "no_leader";
        found.anybody |= metad;
        if (!found.reasons.empty()) found.reasons += "; ";
        found.reasons += metad                  ? address + " does not lead"
                         : answer.status == 404 ? address + " is no metad"
                                                : answer.error_text();
        seek(search, answer.json["leader_address"].text());
        for (const Json& peer : answer.json["peers"].items()) seek(search, peer.text());
        if (++search->answered == search->asked.size()) search->done(found);
    };
    running_->asker->ask(address, {"GET", "/raft/leader"}, kRpcTimeout, std::move(answered));
}

ApiAnswer AdminClient::ask_leader(const ApiRequest& request, Nanos patience, Json* leader) {
    if (metads_.empty()) return api_error(503, "no_leader", "no metad is known");
    RealLoop& loop = running_->loop;
    const Nanos deadline = loop.now() + patience;
    for (Nanos pause = 0;; pause = kSeekAgain) {
        const Found found = await<Found>(loop, [&](auto done) {
            const auto search = std::make_shared<Search>();
            search->done = done;
            loop.after(pause, [this, search] {
                for (const std::string& address : metads_) seek(search, address);
            });
        });
        if (!found.address.empty()) {
            if (leader != nullptr) *leader = found.leader;
            const ApiAnswer answer = ask(found.address, request);
            // Each order may be given twice: it says what is to be.
            const bool gone =
                answer.error_code() == "no_leader" || answer.error_code() == "unreachable";
            if (!gone || loop.now() > deadline) return answer;
        } else if (!found.anybody || loop.now() + kSeekAgain > deadline) {
            return api_error(503,
                             "no_leader",
                             "no metad leader could be asked (" + found.reasons + ")",
                             found.anybody ? "lumeofs status" : "");
        }
    }
}

}  // namespace lumeofs
