// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/export_checks.h"

#include <algorithm>

#include "metad/leader/exports.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kExportsCheckedPerStep = 100;
constexpr size_t kRulesMatchedPerStep = 20'000;
constexpr Nanos kBetweenExportSteps = 100 * kMillisecond;
constexpr Nanos kBetweenExportPasses = kBeat / 2;
constexpr Nanos kWaitingSessionKept = 10 * kSecond;  // a client asks several times a second

}  // namespace

Result<std::unique_ptr<wire::ExportT>> ExportChecks::for_new_session(const RpcPeer& peer) const {
    return export_for(leader_.state,
                      *leader_.cluster,
                      *leader_.settings.exports,
                      peer.hello(),
                      peer.address(),
                      SessionAge::fresh);
}

Result<std::unique_ptr<wire::ExportT>> ExportChecks::for_running_session(
    const RpcPeer& peer) const {
    return export_for(leader_.state,
                      *leader_.cluster,
                      *leader_.settings.exports,
                      peer.hello(),
                      peer.address(),
                      SessionAge::attaching);
}

Result<std::unique_ptr<wire::ExportT>> ExportChecks::for_attach(SessionId id, const RpcPeer& peer) {
    auto exported = for_running_session(peer);
    if (exported.code() != Errc::noent && exported.code() != Errc::conflict) {
        waiting_.erase(id);
        return exported;
    }
    const std::string why(exported.status().text());
    waiting_[id] = {peer.address(), leader_.loop.now(), exported.code() == Errc::noent ? "" : why};
    return Status(Errc::unavailable, why);
}

void ExportChecks::tick() {
    const Nanos now = leader_.loop.now();
    if (now < next_check_) return;
    next_check_ = now + kBetweenExportSteps;
    std::erase_if(waiting_, [now](const auto& one) {
        return now - one.second.asked_at > kWaitingSessionKept;
    });
    const size_t rules = leader_.settings.exports->size();
    // A directory may have no name while a mirror applies a cut.
    if (rules == 0 || record::MirrorApplying::exists(leader_.records())) return;
    for (size_t left = std::clamp<size_t>(kRulesMatchedPerStep / rules, 1, kExportsCheckedPerStep);
         left > 0;
         --left) {
        const auto next = clients_.sessions.first_after(checked_);
        if (next == clients_.sessions.end()) {
            checked_ = {};
            next_check_ = now + kBetweenExportPasses;
            return;
        }
        checked_ = next->first;
        LiveSession& session = clients_.sessions.at(checked_);
        if (!session.attached || !session.peer) continue;
        const auto exported = for_running_session(*session.peer);
        if (!exported || !gives_same_access(exported->get(), session.exported.get()))
            session.attached = false;
    }
}

}  // namespace lumeofs::metad
