// SPDX-License-Identifier: Apache-2.0
#include "cli/dev_s3.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/dev_keys.h"
#include "cli/process.h"
#include "common/admin/admin_client.h"
#include "common/auth/key_file.h"
#include "common/base/text.h"
#include "common/env/daemon.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

Status write_s3_credentials(const std::string& dir,
                            const std::string& id,
                            const std::string& secret) {
    const std::string file = s3_credentials_file(dir);
    const mode_t mask = umask(077);
    const bool is_written = write_whole_file(
        file, fmt::format("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n", id, secret));
    umask(mask);
    return is_written ? Status() : Status(Errc::io, "cannot write " + file);
}

}  // namespace

std::string s3_credentials_file(const std::string& dir) { return dir + "/s3.env"; }

DevDaemon s3_gateway_of(const std::string& dir, const DevShape& shape) {
    DevDaemon gateway;
    gateway.name = gateway.role = "s3";
    gateway.program = "lumeofs-s3";
    gateway.port = static_cast<uint16_t>(shape.base_port + kDevHttpOffset);
    gateway.config_file = shape.secure ? dev_key_file(dir, "s3") : s3_credentials_file(dir);
    gateway.pid_file = dir + "/s3.pid";
    gateway.log_file = dir + "/s3.log";
    gateway.arguments = {fmt::format("--metads={}", fmt::join(metads_of(shape), ",")),
                         fmt::format("--listen=127.0.0.1:{}", gateway.port),
                         "--domain=localhost",
                         shape.secure ? "--key" : "--credentials",
                         gateway.config_file};
    return gateway;
}

Status make_s3_keys(const std::string& dir, const DevShape& shape) {
    if (access(s3_credentials_file(dir).c_str(), F_OK) == 0) return {};
    if (!shape.secure) {
        return write_s3_credentials(
            dir, "lumeofs-dev", fmt::format("{:016x}{:016x}", system_random(), system_random()));
    }
    AdminClient admin(metads_of(shape), admin_key(dir, shape));
    const auto create = [&admin](Json arguments) -> Result<Json> {
        const ApiAnswer made = admin.ask_leader({"POST", "/tokens", arguments.set("reuse", true)});
        if (made.is_ok()) return made.json;
        return Status(Errc::io, "cannot create a key: " + made.error_text());
    };
    LFS_ASSIGN(const Json gateway, create({{"name", "s3-gateway"}, {"gateway", true}}));
    LFS_ASSIGN(const auth::Token key,
               auth::parse_token(auth::without_metads(gateway["token"].text())));
    LFS_TRY(auth::write_key_file(dev_key_file(dir, "s3"), {key}));
    Json wanted = {{"name", "s3"}, {"s3", true}};
    if (geteuid() == 0) {
        wanted.set("root", true);
    } else {
        wanted.set("as", fmt::format("{}:{}", geteuid(), getegid()));
    }
    LFS_ASSIGN(const Json user, create(wanted));
    return write_s3_credentials(
        dir, user["access_key_id"].text(), user["secret_access_key"].text());
}

std::string s3_example_command(const std::string& dir, const DevShape& shape) {
    const Result<std::string> credentials = read_whole_file(s3_credentials_file(dir));
    return fmt::format("{} aws --endpoint-url http://127.0.0.1:{} s3 ls",
                       fmt::join(content_lines(credentials ? *credentials : ""), " "),
                       s3_gateway_of(dir, shape).port);
}

}  // namespace lumeofs::cli
