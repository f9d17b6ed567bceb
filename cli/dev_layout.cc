// SPDX-License-Identifier: Apache-2.0
#include "cli/dev_layout.h"

#include <absl/strings/str_join.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "cli/process.h"
#include "common/admin/json.h"
#include "common/base/node_role.h"
#include "common/base/text.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kHost = "127.0.0.1";

uint16_t port_of(const DevShape& shape, uint64_t node) {
    return static_cast<uint16_t>(shape.base_port + node);
}

Json metad_config(const DevShape& shape, const DevDaemon& daemon) {
    std::vector<Json> peers;
    for (uint32_t i = 1; i <= shape.metads; ++i) {
        peers.push_back({{"node_id", i}, {"address", kHost}, {"port", port_of(shape, i)}});
    }
    return {{"node_id", daemon.node},
            {"address", kHost},
            {"port", daemon.port},
            {"http_port", shape.embedded ? 0 : daemon.port + kDevHttpOffset},
            {"data_dir", daemon.data_dir},
            {"peers", peers},
            {"default_replicas", std::min(3u, shape.chunkds)},
            {"min_write_replicas", std::min(2u, shape.chunkds)},
            {"log", {{"level", "info"}}}};
}

Json chunkd_config(const DevShape& shape, const DevDaemon& daemon) {
    return {{"node_id", daemon.node},
            {"address", kHost},
            {"port", daemon.port},
            {"http_port", shape.embedded ? 0 : daemon.port + kDevHttpOffset},
            {"data_dir", daemon.data_dir},
            {"master_address", absl::StrJoin(metads_of(shape), ",")},
            {"reserve_percent", 1},
            {"log", {{"level", "info"}}}};
}

DevDaemon daemon_of(const std::string& dir,
                    const DevShape& shape,
                    const std::string& role,
                    uint32_t number) {
    DevDaemon daemon;
    daemon.role = role;
    daemon.name = role + std::to_string(number);
    daemon.program = "lumeofs-" + role;
    daemon.node = role == "metad" ? number : kFirstChunkdNode - 1 + number;
    daemon.port = port_of(shape, daemon.node);
    const std::string stem = dir + "/" + daemon.name;
    daemon.config_file = stem + ".json";
    daemon.pid_file = stem + ".pid";
    daemon.log_file = stem + ".log";
    daemon.data_dir = stem;
    Json config = role == "metad" ? metad_config(shape, daemon) : chunkd_config(shape, daemon);
    daemon.arguments = {"-config", daemon.config_file};
    // An embedded cluster has keys only at its one port, not between its parts.
    if (shape.secure && !shape.embedded)
        config.set("auth", {{"key_file", dev_key_file(dir, daemon.name)}});
    daemon.config = config.indented() + "\n";
    return daemon;
}

}  // namespace

bool DevDaemon::is_called(const std::string& text) const {
    const NodeId id = parse_node_name_as(text, role == "metad");
    return id ? id.value == node : text == name;
}

Status check_shape(const DevShape& shape) {
    if (shape.metads != 1 && shape.metads != 3 && shape.metads != 5) {
        return Status(Errc::config,
                      "--metads " + std::to_string(shape.metads) + ": must be 1, 3 or 5");
    }
    if (shape.chunkds < 1 || shape.chunkds > kMaxDevChunkds) {
        return Status(Errc::config,
                      "--chunkds " + std::to_string(shape.chunkds) + ": values from 1 to " +
                          std::to_string(kMaxDevChunkds) + " are allowed");
    }
    if (shape.embedded && shape.s3)
        return Status(Errc::config, "--s3 cannot be used with --embedded, which has no network");
    if (shape.base_port < 1'024 || shape.base_port > 64'000) {
        return Status(
            Errc::config,
            "--base-port " + std::to_string(shape.base_port) + ": must be from 1024 to 64000");
    }
    return ok_status();
}

std::vector<DevDaemon> daemons_of(const std::string& dir, const DevShape& shape) {
    std::vector<DevDaemon> daemons;
    for (uint32_t i = 1; i <= shape.metads; ++i) {
        daemons.push_back(daemon_of(dir, shape, "metad", i));
    }
    for (uint32_t i = 1; i <= shape.chunkds; ++i) {
        daemons.push_back(daemon_of(dir, shape, "chunkd", i));
    }
    return daemons;
}

std::vector<std::string> metads_of(const DevShape& shape) {
    std::vector<std::string> metads;
    for (uint32_t i = 1; i <= shape.metads; ++i) {
        metads.push_back(std::string(kHost) + ":" + std::to_string(port_of(shape, i)));
    }
    return metads;
}

std::string manifest_text(const std::string& self, const std::string& dir, const DevShape& shape) {
    const std::string program = shell_word(self) + " dev ";
    const std::string where = " --dir " + shell_word(dir);
    std::vector<Json> daemons;
    for (const DevDaemon& daemon : daemons_of(dir, shape)) {
        daemons.push_back({{"name", daemon.name},
                           {"role", daemon.role},
                           {"pid_file", daemon.pid_file},
                           {"restart", program + "start " + daemon.name + where}});
    }
    const Json out = {{"daemons", daemons},
                      {"leader", program + "leader" + where},
                      {"healthy", program + "healthy" + where}};
    return out.indented() + "\n";
}

std::string shape_text(const DevShape& shape) {
    const Json out = {{"metads", shape.metads},
                      {"chunkds", shape.chunkds},
                      {"base_port", shape.base_port},
                      {"mount", shape.mount},
                      {"embedded", shape.embedded},
                      {"secure", shape.secure},
                      {"insecure", shape.insecure},
                      {"s3", shape.s3}};
    return out.indented() + "\n";
}

Result<DevShape> parse_shape(const std::string& text, const std::string& file_name) {
    const Json in = Json::parse(text);
    const Status wrong(Errc::config, file_name + " does not describe a local cluster");
    for (const char* key : {"metads", "chunkds", "base_port"}) {
        if (in[key].number() == 0 || in[key].number() > UINT16_MAX) return wrong;
    }
    if (in["mount"].is_null()) return wrong;
    DevShape shape;
    shape.metads = static_cast<uint32_t>(in["metads"].number());
    shape.chunkds = static_cast<uint32_t>(in["chunkds"].number());
    shape.base_port = static_cast<uint16_t>(in["base_port"].number());
    shape.mount = in["mount"].text();
    shape.embedded = in["embedded"].flag();
    shape.s3 = in["s3"].flag();
    shape.secure = in["secure"].flag();
    shape.insecure = in["insecure"].flag();
    LFS_TRY(check_shape(shape).with_context(file_name));
    return shape;
}

Result<DevShape> load_shape(const std::string& dir) {
    const std::string path = dir + "/cluster.json";
    auto text = read_whole_file(path);
    if (!text) return Status(Errc::noent, "no local cluster in " + dir + " (see lumeofs dev up)");
    return parse_shape(*text, path);
}

Status store_shape(const std::string& dir, const DevShape& shape) {
    const std::string path = dir + "/cluster.json";
    if (!write_whole_file(path, shape_text(shape))) return Status(Errc::io, "cannot write " + path);
    return ok_status();
}

std::string absolute_path(const std::string& path) {
    std::error_code error;
    std::string full = std::filesystem::absolute(path, error).lexically_normal().string();
    while (full.size() > 1 && full.back() == '/') full.pop_back();
    return full;
}

std::string default_dev_dir() {
    const char* home = std::getenv("HOME");
    if (home && *home == '/' && access(home, W_OK) == 0) {
        return absolute_path(std::string(home) + "/.lumeofs-dev");
    }
    return "/var/tmp/lumeofs-dev";
}

}  // namespace lumeofs::cli
