// SPDX-License-Identifier: Apache-2.0
// A command that is suggested to a person must name its volume: without one it means `default`.
// Pure.
#pragma once

#include "common/base/words.h"

namespace lumeofs {

// Commands about nodes are for the whole cluster.
inline std::string command_for_volume(const std::string& command, const std::string& volume) {
    if (volume == kDefaultVolume) return command;
    if (command.starts_with("lumeofs mirror ")) return command + " " + volume;
    for (const char* start : {"chunks",
                              "rm",
                              "client",
                              "raft adopt",
                              "recovery status",
                              "snapshot",
                              "quota",
                              "trash",
                              "synceronly",
                              "backup newer",
                              "token create",
                              "gc resume"}) {
        if (command.starts_with(std::string("lumeofs ") + start))
            return command + " --volume " + volume;
    }
    return command;
}

// A sentence has its commands between `these`.
inline std::string sentence_for_volume(std::string text, const std::string& volume) {
    for (size_t at = 0; (at = text.find("`lumeofs ", at)) != text.npos; ++at) {
        const size_t size = text.find('`', at + 1) - at - 1;
        text.replace(at + 1, size, command_for_volume(text.substr(at + 1, size), volume));
    }
    return text;
}

}  // namespace lumeofs
