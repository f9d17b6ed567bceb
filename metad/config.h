// SPDX-License-Identifier: Apache-2.0
// The configuration of lumeofs-metad (docs: contract of the JSON keys in README). Read once at
// start; every error is one line that names the file, the key, the value and what is allowed. Plain
// values.
#pragma once

#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/result.h"
#include "common/base/settings.h"
#include "common/config/auth_config.h"
#include "common/env/file_system.h"
#include "common/env/http_companion.h"
#include "metad/leader/exports.h"

namespace lumeofs::metad {

struct PeerConfig {
    NodeId node;
    std::string address;  // host:port of its RPC port
};

struct MetadConfig {
    NodeId node_id;
    std::string address = "127.0.0.1";
    std::string vip_address;  // it listens there too, whenever this host has it; "": none
    uint16_t port = 9100;
    HttpPort http_port = {9000, true};
    std::string data_dir;
    std::vector<PeerConfig> peers;  // all members at the first start, this one included
    std::string peers_file;         // notes the group as it has become; at a start it gives `peers`
    std::string history_file;       // see history_file.h; "": none
    uint64_t database_cache_size = uint64_t{256} << 20;
    bool grow_replicas = false;
    bool require_encryption = false;
    uint64_t coded_min_bytes = 0;  // for tests, no key of the file; 0 = as usual
    AuthConfig auth;
    ExportRules exports;
    LogOptions log;
    SettingValues settings;           // the cluster-wide keys that the file names
    SettingValues settings_at_start;  // not in the file: see settings_at_start()
    std::string remark;               // about the files, for the log

    std::string listen_address() const { return address + ":" + std::to_string(port); }
};

Result<MetadConfig> load_metad_config(FileSystem& fs, const std::string& path);
std::string peers_file_text(const std::vector<PeerConfig>& peers);

// For the settings that are read only at the start. `stored` is from `lumeofs config set`.
SettingValues settings_at_start(const SettingValues& file, const SettingValues& stored);

}  // namespace lumeofs::metad
