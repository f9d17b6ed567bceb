// SPDX-License-Identifier: Apache-2.0
// EventLog: the cluster's events. Each kind has its own journal, so that a script's commands cannot
// displace the problems.
//
// An event's text is its fields in the order of Event, escaped, bounded and separated by tabs.
// single-thread: the metad loop.
#pragma once

#include <array>

#include "common/admin/api.h"
#include "metad/admin/history/journal.h"

namespace lumeofs::metad {

struct Event {
    std::string node;  // the metad that has recorded it
    std::string code, subject, text;
    std::string request = {};  // of an admin command
};

class EventLog {
public:
    static constexpr size_t kKept = 20'000;  // problems, and as many commands

    struct Query {
        uint64_t limit = 100;
        Nanos before = INT64_MAX;
        std::string kind = {};      // the name of a journal; empty: all
        std::string node = {};      // empty: all
        Nanos horizon = INT64_MAX;  // later events have a wrong time, and are listed last
    };

    void record(const Event& event, Nanos now);
    // The newest first. `next` is the `before` of the next page.
    ApiAnswer list(const Query& query) const;

    std::array<Journal, 3>& journals() { return journals_; }

private:
    void add(const Event& event, Nanos at, Nanos now);

    std::array<Journal, 3> journals_{
        {{"problems", kKept}, {"commands", kKept}, {"leaders", kKept / 10}}};
};

}  // namespace lumeofs::metad
