// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/maintainer.h"

#include <fmt/format.h>

#include "client/mount.h"
#include "common/admin/router.h"
#include "common/base/log.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "metad/sessions/stop_confirmations.h"

namespace lumeofs::sim {
namespace {

// By the client's counters and its ledger of losses, and not by the Holdings that it confirms.
std::string lost_with_host(client::Vfs& vfs, const client::ClientStatus& status) {
    size_t exposures = 0;
    vfs.parts().losses().visit([&](const client::LossKey& key, const client::LossEntry*) {
        if (client::is_exposure(key.kind)) ++exposures;
    });
    if (status.dirty_bytes + status.changes_logged + status.recovery_pending + exposures == 0)
        return "";
    return fmt::format("{} bytes, {} logged changes, {} salvaged files and {} exposures",
                       status.dirty_bytes,
                       status.changes_logged,
                       status.recovery_pending,
                       exposures);
}

}  // namespace

void Maintainer::tick() {
    const Nanos now = cluster_.world.now();
    check_confirmations();
    if (now < next_order_at_) return;
    next_order_at_ = now + static_cast<Nanos>(random_.below(kSecond));
    if (phase_ == Phase::running) {
        if (!finishing_) random_.chance(1, 30) ? begin_stop() : visit_exports();
        return;
    }
    if (now >= start_at_) phase_ = Phase::starting;
    if (phase_ == Phase::stopped) return;
    order({"POST", "/cluster/stop", {{"enable", phase_ == Phase::stopping}}},
          [this](const Json& answer) {
              const std::string state = answer["state"].text();
              if (phase_ == Phase::stopping && state == "stopped") on_stopped();
              if (phase_ == Phase::starting && state == "running") phase_ = Phase::running;
          });
}

void Maintainer::order(const ApiRequest& request,
                       const std::function<void(const Json&)>& on_success) {
    metad::MetadServer* server = cluster_.leader();
    const metad::Leader* leader = server ? server->service().leader() : nullptr;
    if (leader == nullptr || leader->term.value < term_ + (awaits_answer_ ? 1 : 0)) return;
    term_ = leader->term.value;
    awaits_answer_ = true;
    const ApiDone answered = [=, this, term = term_](const ApiAnswer& answer) {
        LFS_LOG(debug, "{} {}: {}", request.method, request.path, answer.json.compact());
        if (term != term_) return;
        awaits_answer_ = false;
        if (answer.is_ok()) on_success(answer.json);
    };
    leader->loop.post([=] { server->admin().answer(request, answered); });
}

void Maintainer::begin_stop() {
    phase_ = Phase::stopping;
    start_at_ = cluster_.world.now() + static_cast<Nanos>(random_.between(1, 15)) * kSecond;
}

// A client whose session had ended is unknown to the stop, and may return with a new one.
void Maintainer::on_stopped() {
    phase_ = Phase::stopped;
    sessions_at_stop_.clear();
    metad::MetadServer* server = cluster_.leader();
    const metad::Leader* leader = server ? server->service().leader() : nullptr;
    for (size_t i = 0; leader != nullptr && i < cluster_.clients(); ++i) {
        const Process& process = cluster_.client(i);
        if (!process.loop || !process.started) continue;
        const auto row = leader->state.session(SessionId{process.vfs->parts().meta().session()});
        if (row && row->state == metad::SessionState::live) sessions_at_stop_.insert(row->id);
    }
}

// A deposed leader may still have a confirmation that its successor has erased.
void Maintainer::check_confirmations() {
    metad::MetadServer* server = cluster_.leader();
    const metad::Leader* leader = server ? server->service().leader() : nullptr;
    if (leader == nullptr || leader->term.value < term_) return;
    for (size_t i = 0; i < cluster_.clients(); ++i) {
        const Process& process = cluster_.client(i);
        if (!process.loop || !process.started) continue;
        const SessionId id{process.vfs->parts().meta().session()};
        const metad::LiveSession* session = leader->clients.sessions.find(id);
        const bool has_confirmed = session && metad::has_confirmed_stop(*leader, *session);
        if (!has_confirmed && !(phase_ == Phase::stopped && sessions_at_stop_.contains(id)))
            continue;
        const std::string lost = lost_with_host(*process.vfs, process.vfs->status());
        if (!lost.empty())
            cluster_.fail(fmt::format("H2: {} holds {} after a stop", process.name, lost));
    }
}

// The first rule admits all clients, and the others match none of them.
void Maintainer::visit_exports() {
    if (random_.chance(1, 12)) {
        const std::string network =
            networks_.empty() ? "0.0.0.0/0" : fmt::format("192.0.2.{}/32", random_.below(32));
        return order({"PUT", "/exports", {{"network", network}, {"squash", "none"}}},
                     [=, this](const Json&) { networks_.insert(network); });
    }
    order({"GET", "/exports"}, [this](const Json& answer) {
        std::set<std::string> missing = networks_;
        for (const Json& rule : answer["items"].items()) missing.erase(rule["network"].text());
        if (!missing.empty())
            cluster_.fail("X1: the leader has no export rule for " + *missing.begin());
    });
}

}  // namespace lumeofs::sim
