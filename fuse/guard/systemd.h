// SPDX-License-Identifier: Apache-2.0
// Systemd: a connection to the host's service manager (org.freedesktop.systemd1(5)).
// Blocking; single-thread: its creator.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "common/base/result.h"

struct sd_bus;

namespace lumeofs::fusefs {

class Systemd {
public:
    struct Job {
        uint32_t id = 0;
        std::string unit;
        bool is_running = false;
    };
    using Names = std::vector<std::string>;
    using Pids = std::vector<uint32_t>;
    struct Command {
        std::vector<std::string> words;
    };
    struct Property {
        const char* name;
        std::variant<std::string, uint64_t, Names, Pids, Command> value;
    };

    // Nothing unless systemd is the first process of this PID namespace.
    static std::optional<Systemd> connect();
    static std::string own_unit();            // "": unknown
    static std::string cgroup_of(pid_t pid);  // likewise; 0 is this process

    bool is_shutting_down();
    Result<std::vector<Job>> stop_jobs();
    bool is_blocked(const Job& job);  // it is ordered after another job
    // `kind` is an interface such as "Mount". Empty or false if the unit lacks the property.
    std::string text(const std::string& unit, const char* kind, const char* property);
    bool flag(const std::string& unit, const char* kind, const char* property);
    // Queues the start, and does not wait for it.
    Status start_transient(const std::string& unit, const std::vector<Property>& properties);

private:
    std::shared_ptr<sd_bus> bus_;
};

}  // namespace lumeofs::fusefs
