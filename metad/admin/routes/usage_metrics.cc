// SPDX-License-Identifier: Apache-2.0
// The leader's metrics for capacity planning: space, the quotas of owners, and the clients' load.
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/health/capacity.h"
#include "metad/admin/health/storage_classes.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/clients.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kOwnersWithMetrics = 1'000;
constexpr size_t kMountsWithMetrics = 500;
constexpr size_t kLabelBytesMax = 200;

void add_class_metrics(const Facts& facts, Metrics& out) {
    std::map<std::string, uint64_t> waiting = facts.off_class;
    for (const VolumeFacts& volume : facts.volumes) {
        for (const Json& one : volume.share["off_class"].items())
            waiting[one["class"].text()] += one["chunks"].number();
    }
    for (const Json& one : classes_json(facts)) {
        const Json labels = {{"class", one["name"]}};
        out.gauge("class_capacity_bytes",
                  "Size of the online disks of a storage class",
                  one["total_bytes"],
                  labels);
        out.gauge("class_used_bytes",
                  "Space that chunks use on a storage class",
                  one["used_bytes"],
                  labels);
        out.gauge("class_free_bytes",
                  "Free space on a storage class, before replication",
                  one["free_bytes"],
                  labels);
        waiting.try_emplace(one["name"].text());
    }
    for (const auto& [name, chunks] : waiting)
        out.gauge("class_waiting_chunks",
                  "Chunks of all volumes for which their class has no room",
                  chunks,
                  {{"class", name}});
    out.gauge("class_due_chunks",
              "Chunks of all volumes that are to move to their class",
              facts.policy_moves.left + facts.of_volumes("class_due"));
}

void add_space_metrics(const Facts& facts, Leader& leader, Metrics& out) {
    add_class_metrics(facts, out);
    const Json capacity = capacity_json(facts);
    out.gauge(
        "raw_capacity_bytes", "Size of the online chunk servers' disks", capacity["total_bytes"]);
    out.gauge(
        "raw_free_bytes", "Free space on those disks, before replication", capacity["free_bytes"]);
    out.gauge("capacity_bytes",
              "Space for files at the default number of replicas",
              capacity["usable_bytes"]);
    out.gauge("free_bytes",
              "Free space for files at the default number of replicas",
              capacity["usable_free_bytes"]);
    std::map<std::string_view, Json> sizes = {
        {kDefaultVolume, leader.state.totals().bytes - leader.state.in_trash().bytes}};
    for (const VolumeFacts& one : facts.volumes) sizes[one.volume.name] = one.share["bytes"];
    for (const auto& [name, bytes] : sizes) {
        if (bytes.is_null()) continue;
        out.gauge("stored_bytes",
                  "Total size of the files, without the trash and snapshots",
                  bytes,
                  {{"volume", name}});
    }
}

void add_owner_metrics(StateMachine& state, Metrics& out) {
    for (const InodeId account : state.owner_accounts(kBeforeOwners, kOwnersWithMetrics, true)) {
        const RuleRow rule = state.rule(account);
        if (!rule.has_quota() || is_default_account(account)) continue;
        const Sums used = state.sums_below(account);
        const Owner owner = Owner::of(account);
        const Json labels = {{"kind", owner.kind_text()}, {"id", owner.id}};
        out.gauge("owner_quota_current_bytes",
                  "Bytes of a user or group with a quota",
                  used.stored(),
                  labels);
        out.gauge("owner_quota_current_inodes",
                  "Inodes of a user or group with a quota",
                  used.inodes(),
                  labels);
        out.gauge("owner_quota_limit_bytes",
                  "Hard limit of the quota; 0 for none",
                  rule.bytes.hard,
                  labels);
        out.gauge("owner_quota_limit_inodes",
                  "Hard limit of the quota; 0 for none",
                  rule.inodes.hard,
                  labels);
    }
}

// The session is a label because containers can share a host name and a mount point.
void add_client_metrics(const AllClients& all, Metrics& out) {
    std::multimap<uint64_t, Json, std::greater<>> ranked;
    for (const Json& one : all.items) {
        if (one["file_ops"].is_null()) continue;
        ranked.emplace(one["bytes_read"].number() + one["bytes_written"].number() +
                           one["file_ops"].number() * kBlockSize,
                       one);
        if (ranked.size() > kMountsWithMetrics) ranked.erase(std::prev(ranked.end()));
    }
    for (const auto& [load, one] : ranked) {
        const Json labels = {{"host", excerpt(one["host"].text(), kLabelBytesMax)},
                             {"mount", excerpt(one["mount"].text(), kLabelBytesMax)},
                             {"volume", one["volume"]},
                             {"session", one["id"]}};
        out.counter("client_read_bytes_total",
                    "Bytes that applications have read through a mount",
                    one["bytes_read"].number(),
                    labels);
        out.counter("client_written_bytes_total",
                    "Bytes that applications have written through a mount",
                    one["bytes_written"].number(),
                    labels);
        out.counter("client_operations_total",
                    "File operations that have reached a mount",
                    one["file_ops"].number(),
                    labels);
    }
}

}  // namespace

void answer_with_usage_metrics(Office& at, Metrics out, const ApiDone& done) {
    if (const auto& report = at.health.last_report())
        add_space_metrics(report->facts, at.leader, out);
    add_owner_metrics(at.leader.state, out);
    gather_clients(at, [all = std::move(out), done](const AllClients& clients) mutable {
        add_client_metrics(clients, all);
        done(all.answer());
    });
}

}  // namespace lumeofs::metad
