// SPDX-License-Identifier: Apache-2.0
// What a request means, and who may make it. Pure.
//
// Without keys, programs on this host may do everything. Others may ask questions, but give no
// orders, and get neither files nor profiles. With keys a token decides, and others need one, over
// TLS. On this host, root, the daemon's user and the group lumeofs may do everything without one,
// and other users get what open_routes.h lists.
// A browser on this host must not become a stranger's tool: the Host must be ours (against DNS
// rebinding), and a page of another site gets nothing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/admin/api.h"

namespace lumeofs::http {

struct Visitor {
    std::string address;
    bool local = false;
    std::string host, origin, fetch_site;  // the headers
    bool is_sealed = false;                // by TLS
    // With keys:
    bool needs_key = false;
    bool is_trusted = false;        // a local user
    std::optional<Role> role = {};  // of his token

    bool is_anonymous() const { return needs_key && !is_trusted && !role; }
};

// Reduces http://HOST/PATH to /PATH and returns HOST, which overrides the header; else "".
std::string take_authority(std::string* uri);
// The URI is decoded here, and only once. Short paths of manuals become those below /api/v1.
// Errc::inval: a bad escape, a NUL, "." or "..". noent: nothing is served there.
Result<ApiRequest> parse_request(std::string_view method, std::string_view uri);
bool is_about_files(const ApiRequest& request);
// Nothing: it may be answered. `own_names`: of this host, besides its addresses and localhost.
std::optional<ApiAnswer> refusal(const ApiRequest& request,
                                 const Visitor& visitor,
                                 const std::vector<std::string>& own_names);

struct ByteRange {
    uint64_t first = 0, length = 0;  // 0: it lies beyond the end
    bool operator==(const ByteRange&) const = default;
};
// Nothing: the header is none that is understood, and the whole file is sent (RFC 9110, 14.2).
std::optional<ByteRange> parse_range(std::string_view header, uint64_t size);

}  // namespace lumeofs::http
