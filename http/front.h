// SPDX-License-Identifier: Apache-2.0
// Front: authorises a request to lumeofs-http, and passes it to the dashboard, the files or the
// daemon. thread-safe.
#pragma once

#include "http/files.h"
#include "http/server.h"

namespace lumeofs::http {

struct Front {
    Forward& forward;
    Files* files;  // null: this daemon serves none
    std::vector<std::string> own_names;

    std::optional<Reply> operator()(Visit& visit) const;  // a Server::Handler
};

}  // namespace lumeofs::http
