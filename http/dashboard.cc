// SPDX-License-Identifier: Apache-2.0
#include "http/dashboard.h"

namespace lumeofs::http {
namespace {

const char* media_type(std::string_view name) {
    if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
    if (name.ends_with(".css")) return "text/css; charset=utf-8";
    return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

}  // namespace

std::optional<Reply> dashboard_file(std::string_view method, std::string_view uri) {
    if (method != "GET" && method != "HEAD") return std::nullopt;
    const std::string_view path = uri.substr(0, uri.find('?'));
    for (const WebFile& file : web_files()) {
        if (path != (file.name == "index.html" ? "/" : "/web/" + std::string(file.name))) continue;
        Reply reply(200, media_type(file.name), std::string(file.text));
        // After an upgrade no browser may mix the files of two releases.
        reply.headers.insert({{"Cache-Control", "no-cache"}, {"X-Frame-Options", "DENY"}});
        return reply;
    }
    return std::nullopt;
}

}  // namespace lumeofs::http
