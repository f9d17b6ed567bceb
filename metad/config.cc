// SPDX-License-Identifier: Apache-2.0
#include "metad/config.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "common/auth/key_file.h"
#include "common/base/network.h"
#include "common/base/words.h"
#include "common/config/read_setting.h"
#include "common/env/host_lookup.h"
#include "metad/leader/export_rules.h"

namespace lumeofs::metad {
namespace {

void read_peers(JsonConfig& json, MetadConfig* config) {
    std::set<NodeId> seen;
    for (JsonConfig& peer : json.sections("peers")) {
        const NodeId node = peer.required_node("node_id");
        const std::string host = peer.host("address");
        const uint64_t port = peer.number("port", 9100, 1, 65535);
        if (!seen.insert(node).second) json.refuse("peers", "a list with each node_id once");
        config->peers.push_back({node, host + ":" + std::to_string(port)});
    }
}

void check_peers(JsonConfig& json, const MetadConfig* config) {
    const size_t count = config->peers.size();
    // The second of a group that grows by `lumeofs join` knows no third yet.
    const bool joins = json.flag("joins", false);
    if ((count == 2 && !joins) || count > 7)
        json.refuse("peers", "1 metad, or 3 to 7: two cannot tolerate a failure");
    const auto self = std::find_if(config->peers.begin(),
                                   config->peers.end(),
                                   [&](const PeerConfig& p) { return p.node == config->node_id; });
    if (self == config->peers.end()) {
        json.refuse("peers", "a list that contains this node's own node_id too");
    } else if (self->address != config->listen_address()) {
        json.refuse(
            "peers",
            "a list where this node has its own address and port, " + config->listen_address());
    }
}

// Keys of the contract whose features come later: accepted only where they mean what is done.
void read_reserved(JsonConfig& json) {
    if (json.choice("raft_sync_mode", "sync", {"sync", "async"}) != "sync") {
        json.refuse("raft_sync_mode", "\"sync\"; \"async\" is not available in this release");
    }
    if (json.number("chunk_size", kChunkSize, 0, UINT64_MAX) != kChunkSize) {
        json.refuse("chunk_size", "67108864");
    }
}

ExportRules read_exports(JsonConfig& json) {
    ExportRules rules;
    for (JsonConfig& line : json.sections("exports")) {
        ExportRule& rule = rules.emplace_back(ExportRule{line.required_text("network")});
        rule.network = standard_network(rule.network);
        if (!Network::parse(rule.network)) line.refuse("network", Network::kExpected);
        // Kept as written: normalizing it could export more than release 0.2.0 did.
        rule.path = line.text("path", "/");
        if (!rule.path.starts_with('/')) line.refuse("path", "an absolute path");
        if (const std::string names = rule.path + "/";
            names.find("/./") != std::string::npos || names.find("/../") != std::string::npos)
            LFS_LOG(warn,
                    "the export rule for {} admits nobody: remove . and .. from its path",
                    rule.network);
        rule.volume = line.text("volume", "");
        rule.read_only = line.choice("access", "rw", {"rw", "ro"}) == "ro";
        rule.squash = squash_named(line.choice("squash", "root", {"none", "root", "all"}));
    }
    if (json.has("exports") && rules.empty()) json.refuse("exports", "omitted or not empty");
    return rules;
}

// On loopback a metad asks for no key: a virtual address must not open it to others.
bool is_vip(const std::string& vip, const std::string& own) {
    return Network::parse(vip) && vip.find('/') == std::string::npos && vip != bare_host(own) &&
           !is_wildcard_host(vip) && is_loopback(vip + ":0") == is_loopback(own + ":0");
}

void read_vip(JsonConfig& json, MetadConfig* config) {
    const std::string vip = bare_host(json.text("vip_address", "none"));
    if (is_vip(vip, config->address))
        config->vip_address = vip.find(':') == std::string::npos ? vip : "[" + vip + "]";
    else if (vip != "none")
        json.refuse("vip_address",
                    "an IP address that no host uses as its own, such as 10.1.2.140");
}

void check_settings(JsonConfig& json, const SettingValues& values) {
    // Leases follow from the election timeout (server.cc); this is the one that they cannot mend
    // [36].
    if (values.get(setting::kHeartbeatInterval) * 4 > values.get(setting::kElectionTimeout))
        json.refuse("heartbeat_interval", "at most a quarter of election_timeout");
    if (values.get(setting::kMinWriteReplicas) > values.get(setting::kDefaultReplicas))
        json.refuse("min_write_replicas", "at most default_replicas");
}

Result<MetadConfig> read(JsonConfig json) {
    MetadConfig config;
    config.node_id = json.required_node("node_id");
    // An empty address listens on all interfaces.
    const bool is_wildcard = json.text("address", config.address).empty();
    config.address = is_wildcard ? "" : json.host("address", config.address);
    read_vip(json, &config);
    config.port = static_cast<uint16_t>(json.number("port", config.port, 1, 65535));
    if (config.port == 9000)
        json.refuse("port", "a different port, such as 9100: 9000 is for HTTP");
    config.http_port = {
        static_cast<uint16_t>(json.number("http_port", config.http_port.number, 0, 65535)),
        !json.has("http_port")};
    config.data_dir = json.required_text("data_dir");
    if (!config.data_dir.empty() && config.data_dir[0] != '/') {
        json.refuse("data_dir", "an absolute path");
    }
    config.require_encryption = json.flag("require_encryption", false);
    read_peers(json, &config);
    if (config.peers.empty()) {  // a metad alone
        config.peers.push_back({config.node_id, config.listen_address()});
    }
    check_peers(json, &config);
    config.peers_file = json.text("peers_file", "");
    if (json.has("peers_file") && !config.peers_file.starts_with('/'))
        json.refuse("peers_file", "an absolute path");
    config.history_file = json.text("history_file", "");
    if (json.has("history_file") && (!config.history_file.starts_with('/') ||
                                     config.history_file.starts_with(config.data_dir + "/")))
        json.refuse("history_file", "an absolute path outside data_dir");
    config.settings = read_settings(json, SettingSpec::metad);
    check_settings(json, config.settings);
    config.grow_replicas = json.flag("grow_replicas", false);
    config.database_cache_size = json.number(
        "database_cache_size", config.database_cache_size, 1 << 20, uint64_t{1} << 40, "bytes");
    JsonConfig log = json.section("log");
    parse_log_level(log.choice("level", "info", {"trace", "debug", "info", "warn", "error", "off"}),
                    &config.log.level);
    config.log.file = log.text("file", "");
    config.log.json = log.choice("format", "text", {"text", "json"}) == "json";
    config.log.program = metad_name(config.node_id);
    config.auth = read_auth(json, config.address, auth::key_file_of(Role::metad));
    config.exports = read_exports(json);
    read_reserved(json);
    LFS_TRY(json.finish());
    if (const std::string shadowed = describe_shadowed_rule(config.exports); !shadowed.empty())
        LFS_LOG(warn, "{}", shadowed);
    return config;
}

}  // namespace

Result<MetadConfig> load_metad_config(FileSystem& fs, const std::string& path) {
    LFS_ASSIGN(auto json, JsonConfig::load(fs, path));
    LFS_ASSIGN(MetadConfig config, read(std::move(json)));
    if (config.history_file.empty()) config.history_file = path + ".history";
    if (config.peers_file.empty()) return config;
    if (const Result<bool> exists = fs.exists(config.peers_file); exists && !*exists) return config;
    // Without the file's list, a metad that has lost its disk could found a second cluster.
    LFS_ASSIGN(JsonConfig noted, JsonConfig::load(fs, config.peers_file));
    MetadConfig later = config;
    later.peers.clear();
    read_peers(noted, &later);
    if (later.peers.empty()) noted.refuse("peers", "a list of metads that is not empty");
    noted.flag("joins", false);
    LFS_TRY(noted.finish());
    check_peers(noted, &later);
    const Status fits = noted.finish();
    if (fits.is_ok()) return later;
    // A well-formed list can be outdated, for example after this metad has changed its address.
    config.remark = fmt::format("ignoring {}", fits.text());
    return config;
}

std::string peers_file_text(const std::vector<PeerConfig>& peers) {
    std::vector<std::string> lines;
    for (const PeerConfig& peer : peers) {
        lines.push_back(fmt::format(R"( {{"node_id": {}, "address": "{}", "port": {}}})",
                                    peer.node.value,
                                    host_of(peer.address),
                                    port_of(peer.address)));
    }
    return fmt::format("{{\"peers\": [\n{}\n]}}\n", fmt::join(lines, ",\n"));
}

SettingValues settings_at_start(const SettingValues& file, const SettingValues& stored) {
    SettingValues values = file.overridden_by(stored);
    // One of the two may come from this file, which the leader has not seen.
    values.set(setting::kHeartbeatInterval,
               std::min(values.get(setting::kHeartbeatInterval),
                        values.get(setting::kElectionTimeout) / 4));
    return values;
}

}  // namespace lumeofs::metad
