// SPDX-License-Identifier: Apache-2.0
#include "chunkd/config.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "chunkd/service/disks_file.h"
#include "common/auth/key_file.h"
#include "common/base/quantities.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/read_setting.h"

namespace lumeofs::chunkd {
namespace {

void read_masters(JsonConfig& json, ChunkdConfig* config) {
    auto masters =
        parse_metads(fmt::format("{}", fmt::join(json.required_texts("master_address"), ",")));
    if (!masters) {
        return json.refuse(
            "master_address",
            "a list such as \"h1:9100,h2:9100,h3:9100\"" + cause_of(masters.status()));
    }
    config->masters = std::move(*masters);
    // Manuals of other systems name the HTTP port here. No metad takes RPC on it.
    for (std::string& master : config->masters) {
        if (!master.ends_with(":9000")) continue;
        master = host_of(master) + ":9100";
        config->remark = "master_address names port 9000, which is for HTTP: using 9100";
    }
}

void read_data_dirs(JsonConfig& json, ChunkdConfig* config) {
    config->data_dirs = json.required_texts("data_dir");
    std::set<std::string> seen;
    for (const std::string& dir : config->data_dirs) {
        if (dir.empty() || dir[0] != '/' || !seen.insert(dir).second) {
            json.refuse("data_dir", "absolute paths, each once");
            return;
        }
    }
}

// Keys of the contract whose features come later: accepted only where they mean what is done.
void read_reserved(JsonConfig& json) {
    if (json.choice("wal_sync_mode", "sync", {"sync", "async"}) != "sync") {
        json.refuse("wal_sync_mode",
                    "\"sync\"; \"async\" is refused because a replica that lost unsynced writes in "
                    "a power failure would still count as complete");
    }
    json.number("read_threads", 16, 1, 1024);
}

Result<ChunkdConfig> read(JsonConfig json) {
    ChunkdConfig config;
    config.node_id = json.required_node("node_id");
    config.address = json.host("address", config.address);
    config.port = static_cast<uint16_t>(json.number("port", config.port, 0, 65535));
    config.http_port = {
        static_cast<uint16_t>(json.number("http_port", config.http_port.number, 0, 65535)),
        !json.has("http_port")};
    read_data_dirs(json, &config);
    config.require_encryption = json.flag("require_encryption", false);
    read_masters(json, &config);
    config.metads_file = json.text("metads_file", "");
    if (json.has("metads_file") && !config.metads_file.starts_with('/'))
        json.refuse("metads_file", "an absolute path");
    config.disks_file = json.text("disks_file", "");
    if (json.has("disks_file") && !config.disks_file.starts_with('/'))
        json.refuse("disks_file", "an absolute path");
    // The beat that renews the node lease stays within kBeat; slower settings are accepted for
    // reports only [36].
    config.heartbeat_interval =
        static_cast<Nanos>(json.number("heartbeat_interval", 1000, 100, 3000, "milliseconds")) *
        kMillisecond;
    config.heartbeat_interval = std::min(config.heartbeat_interval, kBeat);
    config.zone = json.text("zone", "");
    config.settings = read_settings(json, SettingSpec::chunkd);
    config.wal_max_size = json.number(
        "wal_max_size", config.wal_max_size, uint64_t{64} << 20, uint64_t{1} << 40, "bytes");
    config.max_concurrent_writes =
        static_cast<uint32_t>(json.number("max_concurrent_writes", 100, 1, 100'000));
    config.read_cache_size =
        json.number("read_cache_size", config.read_cache_size, 0, uint64_t{1} << 40, "bytes");
    JsonConfig log = json.section("log");
    parse_log_level(log.choice("level", "info", {"trace", "debug", "info", "warn", "error", "off"}),
                    &config.log.level);
    config.log.file = log.text("file", "");
    config.log.json = log.choice("format", "text", {"text", "json"}) == "json";
    config.log.program = chunkd_name(config.node_id);
    config.auth = read_auth(json, config.address, auth::key_file_of(Role::chunkd));
    read_reserved(json);
    LFS_TRY(json.finish());
    return config;
}

}  // namespace

Result<ChunkdConfig> load_chunkd_config(FileSystem& fs, const std::string& path) {
    LFS_ASSIGN(auto json, JsonConfig::load(fs, path));
    // An existing directory with such a name may hold data, and stays valid.
    for (const std::string& dir : json.texts("data_dir")) {
        if (dir.find(",/") == dir.npos && dir.find(" /") == dir.npos) continue;
        if (const Result<bool> exists = fs.exists(dir); exists && !*exists)
            json.refuse("data_dir", R"(a list to name several disks: ["/disk1", "/disk2"])");
    }
    LFS_ASSIGN(ChunkdConfig config, read(std::move(json)));
    if (config.disks_file.empty()) config.disks_file = DisksFile::beside(path);
    LFS_ASSIGN(const DisksFile disks, DisksFile::read(fs, config.disks_file, config.node_id));
    LFS_TRY(disks.check_added(config.data_dirs));
    disks.apply(&config.data_dirs, &config.remark);
    return config;
}

Result<ChunkdConfig> parse_chunkd_config(const std::string& text, const std::string& file_name) {
    LFS_ASSIGN(auto json, JsonConfig::parse(text, file_name));
    return read(std::move(json));
}

}  // namespace lumeofs::chunkd
