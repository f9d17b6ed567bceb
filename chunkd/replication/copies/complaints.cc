// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/complaints.h"

#include <algorithm>

#include "chunkd/replication/copies/relay.h"

namespace lumeofs::replication {

void Complaints::about_us(Nanos now) {
    OwnTrouble& trouble = copy_.trouble;
    if (trouble.why == Errc::ok || now - trouble.reported_at < kReportAgain) return;
    trouble.reported_at = now;
    // Metad listens only to who knows its newest configuration.
    const Epoch known = std::max(copy_.config().epoch, trouble.unwritten);
    host_.outbox().report(copy_.chunk(), known, {host_.self()}, trouble.why);
}

void Complaints::about(std::vector<OtherCopy>& others, Nanos now) {
    std::vector<NodeId> failed, without_copy, full;
    Errc why = Errc::ok;
    OtherCopy* latest = nullptr;
    auto is_due = [now](const OtherCopy& one) {
        return one.reported_at == 0 || now - one.reported_at >= kReportAgain;
    };
    for (OtherCopy& one : others) {
        if (one.failing_since == 0) continue;
        if (one.trouble == OtherCopy::Trouble::late) {
            // A timeout counts as silence only from a member that has answered on this link.
            const bool is_silent =
                one.last_error == Errc::timedout ||
                (one.last_error == Errc::timeout && host_.relay().is_supported(one.node));
            // One timeout is enough if another chunk has already waited for the node.
            const bool waited = one.retry_at - one.failing_since >= kSilentPatience ||
                                host_.outbox().is_reported_silent(one.node);
            const bool stays_silent =
                is_silent && waited && !host_.store().load(copy_.chunk()).stalled;
            if ((stays_silent || one.gone_for(kBusyMemberPatience, now)) &&
                (latest == nullptr || one.failing_since < latest->failing_since)) {
                latest = &one;
            }
            continue;
        }
        // A node is waited for once, not anew by each of its chunks.
        const bool waited =
            one.gone_for(kDownPatience, now) || host_.outside().node_away(one.node, kDownPatience);
        if (one.trouble == OtherCopy::Trouble::down && !waited) continue;
        if (!is_due(one)) continue;
        one.reported_at = now;
        if (one.last_error == Errc::not_found) {
            without_copy.push_back(one.node);
        } else if (one.last_error == Errc::nospc) {
            full.push_back(one.node);
        } else {
            failed.push_back(one.node);
            why = one.last_error;
        }
    }
    // On their own, and first: they count for nothing, so that any number of them may be removed.
    report(std::move(without_copy), Errc::not_found);
    report(std::move(full), Errc::nospc);
    if (failed.empty() && latest != nullptr && (!late_reported_ || latest->reported_at != 0) &&
        is_due(*latest)) {
        latest->reported_at = now;
        late_reported_ = true;
        failed.push_back(latest->node);
        why = latest->last_error;
    }
    report(std::move(failed), why);
}

void Complaints::report(std::vector<NodeId> failed, Errc why) {
    if (failed.empty()) return;
    host_.outbox().report(copy_.chunk(), copy_.config().epoch, std::move(failed), why);
}

}  // namespace lumeofs::replication
