// SPDX-License-Identifier: Apache-2.0
// Striper: writes rising numbers into its own slot in each chunk of a shared, growing
// file, and reads the slots of other clients. It exercises shared, cached and partial leases.
// The first client also raises the file's owner, under whatever lease it has.
//
//   I7  A read or a stat shows every change that was acknowledged before it began.
//   F5  A mount that holds a lock does not buffer writes to a file that another mount has open.
//
// single-thread: the simulation.
#pragma once

#include <map>
#include <memory>

#include "tests/sim/acknowledged.h"
#include "tests/sim/program.h"

namespace lumeofs::sim {

struct StripeBook {
    struct File {
        std::map<uint64_t, AcknowledgedPtr> slots;  // the last write, by offset
        uint64_t newest = 0;                        // offset
        AcknowledgedPtr owner;
    };
    struct Opener {
        InodeId ino;
        Nanos since = 0;
    };

    std::map<InodeId, File> files;
    std::map<size_t, Opener> openers;  // by client
    uint64_t last_value = 0;
};

std::unique_ptr<Program> make_striper(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      StripeBook& book);

}  // namespace lumeofs::sim
