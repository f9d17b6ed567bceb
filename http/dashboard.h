// SPDX-License-Identifier: Apache-2.0
// The files of the dashboard (web/), which are compiled in. They are the same for every cluster and
// tell nothing of this one, so anybody gets them: the page must be there before it can ask for a
// token. All that it shows comes through the API, under the rules of access.h. Pure.
#pragma once

#include <span>

#include "http/exchange.h"

namespace lumeofs::http {

struct WebFile {
    std::string_view name, text;
};
std::span<const WebFile> web_files();  // made by web/embed.cmake

// "/" and "/web/NAME", as they are written: nothing is decoded. Nothing: the URI is none of them.
std::optional<Reply> dashboard_file(std::string_view method, std::string_view uri);

}  // namespace lumeofs::http
