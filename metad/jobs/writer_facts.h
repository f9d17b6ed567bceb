// SPDX-License-Identifier: Apache-2.0
// WriterFacts: the part of the facts about changes that clients have acknowledged but not stored.
// Text from clients is escaped and bounded. Plain values; thread-compatible.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs::metad {

struct WriterFacts {
    struct Client {
        SessionId session;
        std::string name;    // "web1:/mnt"
        Nanos age = 0;       // of its problem
        uint64_t count = 0;  // unwritten bytes, or lost files and directories
        std::string waits_for = {};
    };
    // The losses for which a mount fences one user in one control group.
    struct Fence {
        Client client;                 // `count`: the files and directories that lost changes
        std::string mount_point = {};  // as a shell word
        uint32_t uid = 0;
        std::string group = {};               // "": not known
        std::vector<std::string> paths = {};  // of the first that have one
        bool stops_removal = false;           // beside renames and links
        bool stops_creation = false;
        bool binds_all = false;
    };
    struct Files {
        uint64_t count = 0;
        bool whole = true;  // else: at least so many
        std::vector<std::string> first = {};
    };

    std::vector<Client> stuck;
    std::vector<Client> dormant_writers;
    std::vector<Client> dormant_unknown;  // without evidence for or against unwritten changes
    std::vector<Client> crashed;
    std::vector<Fence> fences;
    uint64_t unwritten_bytes = 0;  // of all connected clients
    Files incomplete;
};

}  // namespace lumeofs::metad
