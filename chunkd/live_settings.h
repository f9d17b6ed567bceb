// SPDX-License-Identifier: Apache-2.0
// LiveSettings: the values of `lumeofs config set` on a chunkd. They come with each heartbeat of
// group 0 and override the file; until the first heartbeat of a start, the file's values apply.
// single-thread: the loop.
#pragma once

#include <string>

#include "common/admin/json.h"
#include "common/base/settings.h"

namespace lumeofs::chunkd {

class LiveSettings {
public:
    explicit LiveSettings(const SettingValues& file) : file_(file) {}

    // Takes HeartbeatReply.settings. True if it has changed.
    bool follow(const std::string& text);
    uint64_t get(const SettingSpec& spec) const {
        return (stored_.has(spec) ? stored_ : file_).get(spec);
    }
    Json account() const;  // for GET /status; see metad/admin/routes/settings.h

private:
    const SettingValues file_;
    SettingValues stored_;
    std::string text_;
};

}  // namespace lumeofs::chunkd
