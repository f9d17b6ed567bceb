// SPDX-License-Identifier: Apache-2.0
// LiveSettings: the values of `lumeofs config set` on a chunkd. They come with each heartbeat of
// group 0 and override the file; until the first heartbeat of a start, the file's values apply.
// single-thread: the loop.
#pragma once

#include "chunkd/config.h"
#include "common/admin/json.h"

namespace lumeofs::chunkd {

class LiveSettings {
public:
    explicit LiveSettings(const ChunkdConfig& file);

    // Takes HeartbeatReply.settings. True if it has changed, and `config` with it.
    bool follow(const std::string& text, ChunkdConfig* config);
    Json account() const;  // for GET /status; see metad/admin/routes/settings.h

private:
    uint64_t value_of(const SettingSpec& spec) const;

    const SettingValues given_, configured_;
    SettingValues stored_;
    std::string text_;
};

}  // namespace lumeofs::chunkd
