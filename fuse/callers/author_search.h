// SPDX-License-Identifier: Apache-2.0
// AuthorSearch: has the author of a loss a process left? It is ClientOptions::find_author.
//
// A thread counts if it is in the author's control group and has the author's user among its ids.
// For root, any thread of the group counts; without a group, any thread of the user. Zombies, this
// client and its guard do not.
//
// An author has left only if a complete scan of /proc finds no such thread, and /proc would show
// it. A process can fork and exit during a scan, so the scan ends with the numbers that were given
// out meanwhile, in their order, until there is no new one.
//
// The thread that was found last is tried first, so an author who stays costs no scan. A side
// thread does the reading, and pauses so that it takes 2% of a processor.
// single-thread: the loop.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "common/env/io_workers.h"
#include "common/env/loop.h"

namespace lumeofs::fusefs {

class AuthorSearch {
public:
    // The path of the author's group, or "" if that is not known. Nothing: the author has left.
    using Answer = std::function<void(std::optional<std::string>)>;
    struct Sighting {
        pid_t thread = 0;
        std::string group = {};
    };
    using Sightings = std::map<client::Author, Sighting>;

    AuthorSearch(Loop& loop, pid_t guard);

    void operator()(client::Author author, Answer done);

private:
    void start();

    Loop& loop_;
    const pid_t guard_;
    std::vector<std::pair<client::Author, Answer>> waiting_;
    Sightings last_seen_;
    bool is_busy_ = false;  // or pausing
    Timer pause_{loop_};
    const std::unique_ptr<IoWorkers> reader_;
};

}  // namespace lumeofs::fusefs
