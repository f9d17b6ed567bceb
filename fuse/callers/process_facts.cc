// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/process_facts.h"

#include <fstream>
#include <sstream>

#include "fuse/callers/callers.h"

namespace lumeofs::fusefs {

ProcessFacts process_facts(pid_t thread) {
    ProcessFacts facts;
    std::ifstream status("/proc/" + std::to_string(thread) + "/status");
    for (std::string line, key; key != "Groups:" && std::getline(status, line);) {
        std::istringstream words(line);
        words >> key;
        for (uint32_t number = 0; words >> number;) {
            if (key == "Tgid:") facts.pid = static_cast<pid_t>(number);
            if (key == "PPid:") facts.parent = static_cast<pid_t>(number);
            if (key == "Uid:") facts.uid = number;  // the last of four
            if (key == "Gid:") facts.gid = number;
            if (key == "Groups:") facts.groups.push_back(number);
        }
    }
    facts.command = command_of(facts.pid);
    return facts;
}

}  // namespace lumeofs::fusefs
