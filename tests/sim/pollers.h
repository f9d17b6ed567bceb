// SPDX-License-Identifier: Apache-2.0
// A spooler fills new directories with numbered entries through its write-back log. A poller looks
// up the newest entry of another client's directory, and lists it while it grows.
//
//   N11  Another session's query waits for the directory's log.
//   N12  A listing returns no entry that was created after it began.
//
// single-thread: the simulation.
#pragma once

#include <map>
#include <memory>

#include "tests/sim/acknowledged.h"
#include "tests/sim/program.h"

namespace lumeofs::sim {

struct Spool {
    InodeId directory;
    uint64_t begun = 0;  // the highest number that has been asked for
    AcknowledgedPtr newest;
};

using SpoolBook = std::map<size_t, std::shared_ptr<Spool>>;  // the one being filled, by client

std::unique_ptr<Program> make_spooler(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      SpoolBook& book);
std::unique_ptr<Program> make_poller(Cluster& cluster, size_t client, Prng random, SpoolBook& book);

}  // namespace lumeofs::sim
