// SPDX-License-Identifier: Apache-2.0
// The programs of `--faults deployers`, one of each kind on each client.
//
//   Launcher  executes a common file or opens it for writing, and finds no rival use (F7)
//   Uploader  replaces its file with the calls of client/remote/upload.cc, and reads the other's:
//             a file that can be opened is one whole upload, and not an outdated one
//
// single-thread: the simulation.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <vector>

#include "tests/sim/program.h"

namespace lumeofs::sim {

struct DeployBook {
    struct Use {
        bool writes = false;
        bool is_open = false;  // else it is being opened
    };
    struct Upload {
        uint64_t size = 0;
        bool is_acknowledged = false;
    };
    struct Target {
        InodeId ino;
        std::vector<Upload> uploads;  // their numbers count from 1
        uint64_t acknowledged = 0;    // the latest such number
    };

    // F7 does not protect a use once its client has been without a lease.
    void forget_lapsed(Cluster& cluster);

    std::array<std::optional<Use>, kClients> uses;
    std::array<Target, kClients> targets;
};

struct Kept;
std::unique_ptr<Program> make_launcher(Cluster& cluster, size_t client, Prng random, Kept& kept);
std::unique_ptr<Program> make_uploader(Cluster& cluster, size_t client, Prng random, Kept& kept);

}  // namespace lumeofs::sim
