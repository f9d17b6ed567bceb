// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/maintainer.h"

#include <fmt/format.h>

#include "common/admin/router.h"
#include "common/base/log.h"
#include "metad/service/leader/leader.h"
#include "metad/service/metad_service.h"

namespace lumeofs::sim {

void Maintainer::tick() {
    const Nanos now = cluster_.world.now();
    if (phase_ == Phase::stopped) check_drained();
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
              if (phase_ == Phase::stopping && state == "stopped") phase_ = Phase::stopped;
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
    start_at_ = cluster_.world.now() + static_cast<Nanos>(random_.between(1, 10)) * kSecond;
}

void Maintainer::check_drained() {
    for (size_t i = 0; i < cluster_.clients(); ++i) {
        const Process& process = cluster_.client(i);
        if (!process.loop || !process.started) continue;
        const client::ClientStatus status = process.vfs->status();
        if (!status.lease_valid || status.dirty_bytes + status.changes_logged == 0) continue;
        cluster_.fail(fmt::format(
            "the cluster is stopped, but {} has {} unwritten bytes and {} logged changes",
            process.name,
            status.dirty_bytes,
            status.changes_logged));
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
