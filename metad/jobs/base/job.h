// SPDX-License-Identifier: Apache-2.0
// Job: background work of a leader that the next leader can resume.
//
// A job is constructed for one leadership and destroyed with it, without notice. Any state that the
// next leader needs must therefore be a record (metad/namespace/records), or follow from the
// metadata. There is no separate call to resume: each tick continues from the committed state.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include "common/admin/asker.h"
#include "common/base/log.h"
#include "metad/service/metad_service.h"

namespace lumeofs::metad {

// Adds an entry to the log and to `lumeofs events`. `subject` names a node or volume, or is empty.
using EventSink = std::function<void(
    LogLevel level, std::string_view code, const std::string& subject, const std::string& text)>;

struct JobContext {
    LeaderParts parts;  // the Leader and its services
    Asker& asker;       // sends queries to other daemons
    EventSink report_event;
    // Sends a request to the leader of group 0, which may be this one. `done` may come from inside.
    std::function<void(const ApiRequest&, const ApiDone& done)> ask_cluster;
};

class Job {
public:
    Job() = default;
    Job(const Job&) = delete;  // callbacks hold its address
    Job& operator=(const Job&) = delete;
    virtual ~Job() = default;

    // Starts the work that is due, and retries what has failed. It is called every kBeat, even
    // while earlier work is under way. It must not block: continue long work in later tasks, and
    // wrap callbacks for the loop or the Asker in Leader::guarded().
    virtual void tick() = 0;
};

}  // namespace lumeofs::metad
