// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/order_text.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs::metad {
namespace {

// The last word in braces is an argument, or * for the route's subject. If the argument is not
// given, the words before it are omitted too. All other arguments follow in parentheses.
// The phrase after a | is for `enable=false`.
constexpr std::pair<std::string_view, std::string_view> kOrderPhrases[] = {
    {"PUT /cluster/config/*", "set {*}{ to value}"},
    {"DELETE /cluster/config/*", "unset {*}"},
    {"POST /mutes/*", "mute {*}{ on node}{ for for}"},
    {"DELETE /mutes/*", "unmute {*}{ on node}"},
    {"DELETE /sessions/*", "evict the client with session {*}"},
    {"DELETE /gateways", "remove the gateway{ url}{ on host}"},
    {"DELETE /locks", "break the locks{ on path}"},
    {"POST /nodes/*/maintenance", "start the maintenance of {*}"},
    {"DELETE /nodes/*/maintenance", "end the maintenance of {*}"},
    {"POST /nodes/*/decommission", "decommission {*}"},
    {"DELETE /nodes/*/decommission", "cancel the decommissioning of {*}"},
    {"DELETE /nodes/*", "remove {*}"},
    {"POST /nodes/*/readmit", "readmit {*}"},
    {"POST /nodes/*/disks", "add the disk{ path} to {*}"},
    {"DELETE /nodes/*/disks", "remove the disk{ path} from {*}"},
    {"POST /nodes/*/disks/replace", "replace the disk{ path} of {*}{ with with}"},
    {"POST /nodes/*/disks/class", "set the class of the disk{ path} of {*}{ to class}"},
    {"POST /nodes/*/disks/drain", "drain the disk{ path} of {*}"},
    {"DELETE /nodes/*/disks/drain", "stop draining the disk{ path} of {*}"},
    {"POST /nodes/*/disks/balance", "balance the disks of {*}"},
    {"DELETE /nodes/*/disks/balance", "stop balancing the disks of {*}"},
    {"POST /raft/members", "add the metadata server{ id}{ at address}"},
    {"POST /raft/members/*/promote", "promote {*} to a voter"},
    {"POST /raft/members/*/readmit", "readmit the metadata server {*}"},
    {"DELETE /raft/members/*", "remove the metadata server {*}"},
    {"POST /raft/transfer-leadership", "transfer the leadership{ to to}"},
    {"POST /raft/compact", "compact the Raft log"},
    {"POST /raft/recover", "recover the metadata group without a majority"},
    {"POST /raft/adopt", "adopt the outdated metadata"},
    {"POST /volumes", "create the volume{ name}{ on on}"},
    {"DELETE /volumes/*", "delete the volume {*}"},
    {"POST /volumes/*/rename", "rename the volume {*}{ to to}"},
    {"POST /volumes/*/move", "move the volume {*}{ to to}"},
    {"PUT /volume-hosts/*", "let {*} host volumes"},
    {"DELETE /volume-hosts/*", "move all volumes off {*}"},
    {"POST /chunks/*/repair", "verify and repair chunk {*}"},
    {"POST /chunks/*/ec-repair", "repair the shards of chunk {*}"},
    {"PUT /policy", "set the policy{ of path}{ to policy}"},
    {"DELETE /policy", "remove the policy{ of path}"},
    {"PUT /quotas", "set the quota{ of path}"},
    {"DELETE /quotas", "remove the quota{ of path}"},
    {"PUT /owner-quotas", "set the quota{ of user uid}{ of group gid}"},
    {"DELETE /owner-quotas", "remove the quota{ of user uid}{ of group gid}"},
    {"POST /owner-quotas/count", "count the usage of users and groups"},
    {"POST /snapshots", "create the snapshot{ name}{ of path}"},
    {"POST /snapshots/locked", "create the snapshot{ name}{ of path}{ locked for lock}"},
    {"POST /snapshots/lock", "lock the snapshot{ name}{ of path}{ for lock}"},
    {"DELETE /snapshots", "delete the snapshot{ name}{ of path}"},
    {"POST /snapshots/rename", "rename the snapshot{ name}{ of path}{ to to}"},
    {"PUT /snapshots/schedules", "schedule snapshots{ of path}{ every every}{ locked for lock}"},
    {"DELETE /snapshots/schedules", "end the snapshot schedule{ of path}"},
    {"POST /snapshots/rollback", "roll back{ path}{ to the snapshot name}"},
    {"DELETE /snapshots/rollback", "cancel the rollback"},
    {"DELETE /jobs/*", "cancel job {*}"},
    {"DELETE /trash", "purge the trash{ of path}"},
    {"POST /trash/restore", "restore{ path} from the trash{ to to}"},
    {"PUT /changes/keep", "set the change log's retention{ to keep}{ in max_size}"},
    {"PUT /trash/time", "set the trash retention{ of path}{ to keep}"},
    {"POST /recovery/start", "start the repair"},
    {"POST /recovery/erasure-code", "rebuild missing shards"},
    {"POST /recovery/speed", "set the repair speed{ to speed}"},
    {"POST /rebalance/start", "start rebalancing"},
    {"POST /rebalance/stop", "stop rebalancing"},
    {"POST /gc/run", "collect garbage"},
    {"DELETE /gc/unknown", "free the replicas that the metadata does not know"},
    {"POST /optimize", "optimize the metadata database"},
    {"POST /synceronly", "set the write fence|lift the write fence"},
    {"POST /mirrors/*/switch", "switch the sites of the mirror {*}"},
    {"POST /mirrors/*/promote", "promote this site of the mirror {*}"},
    {"POST /mirrors/*/rejoin", "rejoin the mirror {*}"},
    {"DELETE /mirrors/*", "delete the mirror {*}"},
    {"POST /upgrade/finish", "finish the upgrade"},
    {"POST /restart", "restart a metadata server"},
    {"POST /backup", "write a metadata backup{ to to}"},
    {"PUT /backup/schedule", "schedule metadata backups{ to to}"},
    {"DELETE /backup/schedule", "end the backup schedule"},
    {"POST /backup/streams", "download a metadata backup"},
    {"DELETE /backup/newer", "accept the files that are newer than the restored backup"},
    {"POST /tokens", "create the key{ name}"},
    {"DELETE /tokens/*", "revoke the key {*}"},
    {"POST /tokens/*/extend", "extend the key {*}"},
    {"POST /tokens/*/reissue", "reissue the key {*}"},
    {"POST /tokens/*/replace", "replace the key {*}"},
    {"PUT /exports", "export{ path}{ to network}"},
    {"DELETE /exports", "remove the export rule{ for network}"},
    {"POST /exports/reset", "return to the export rules of the configuration files"},
    {"POST /cluster/stop", "stop the cluster|start the cluster"},
    {"POST /keys/rotate", "rotate the cluster key"},
    {"POST /keys/retire", "retire the old cluster keys"},
    {"DELETE /keys/former-metads/*", "declare the cluster key on {*} safe"},
};

// Quoted, so that a name cannot pass for a part of the sentence.
std::string argument_text(const std::string& value) { return shell_word(excerpt(value, 160)); }

std::string fill_phrase(std::string_view phrase, const ApiRequest& request) {
    std::vector<std::string> others = request.arguments.keys();
    if (const size_t bar = phrase.find('|'); bar != std::string_view::npos) {
        phrase =
            request.arguments["enable"].flag() ? phrase.substr(0, bar) : phrase.substr(bar + 1);
        std::erase(others, "enable");
    }
    std::string text;
    while (!phrase.empty()) {
        text += take_until(phrase, '{');
        const std::string_view clause = take_until(phrase, '}');
        const size_t words = clause.rfind(' ') + 1;
        const std::string_view key = clause.substr(words);
        const std::string value = key == "*" ? request.subject : request.arguments[key].text();
        if (!value.empty()) text.append(clause.substr(0, words)).append(argument_text(value));
        std::erase(others, key);
    }
    if (!request.volume.empty()) text += " in the volume " + argument_text(request.volume);
    for (std::string& other : others) {
        const std::string value = request.arguments[other].text();
        std::ranges::replace(other, '_', ' ');
        if (value != "true") other += " " + (value == "false" ? "off" : argument_text(value));
    }
    return others.empty() ? text : fmt::format("{} ({})", text, fmt::join(others, ", "));
}

}  // namespace

std::string order_text(const ApiRequest& request) {
    const std::string asked = request.method + " " + request.path;
    for (const auto& [pattern, phrase] : kOrderPhrases) {
        std::string route(pattern);
        if (const size_t star = route.find('*'); star != std::string::npos)
            route.replace(star, 1, request.subject);
        if (route == asked) return fill_phrase(phrase, request);
    }
    return "";
}

}  // namespace lumeofs::metad
