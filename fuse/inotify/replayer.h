// SPDX-License-Identifier: Apache-2.0
// Replayer: runs calls on the replay thread, each behind the barrier and with its script, and
// brings the thread to the directories that they need. One operation runs at a time.
//
// The *hidden directory* is a phantom that no program can reach. It stands for a directory that the
// kernel lacks, or in which no event may be raised.
// single-thread: the loop, but for the destructor.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "common/env/own_loop.h"
#include "fuse/inotify/replay_thread.h"
#include "fuse/inotify/script.h"

namespace lumeofs::fusefs {

class Session;

class Replayer {
public:
    using Finished = std::function<void(const Script&)>;
    using Call = std::function<ReplayThread::Job(const Script&)>;

    Replayer(RealLoop& loop, Session& session);
    void end();

    // Nothing is replayed before this has proved that the calls come to our script (V1).
    void enter_mount(const client::StatusDone& done);
    void leave_mount(const Task& done);
    bool is_in_mount() const { return !held_.empty(); }
    bool has_become_read_only() const { return is_read_only_; }  // since it has entered
    bool holds(InodeId directory) const { return held_.contains(directory); }
    size_t directories_held() const { return held_.size(); }
    Place hidden_place() { return {hidden_, std::to_string(++hidden_names_)}; }  // a new one

    void hold(InodeId directory, const std::function<void(bool is_held)>& done);
    // The kernel reports the end of a directory only when nobody holds it.
    void drop(InodeId directory, const Task& done);

    void begin_record(InodeId subject) { host_.turn_to(subject); }
    // Before the cluster is asked whether the node is gone: it may return from the trash later.
    void watch_for_return(InodeId node) { host_.has_returned.emplace(node, false); }
    void end_record() { host_.has_returned.clear(); }

    // It repeats the call if the kernel has used a cached name instead of asking.
    void replay(uint32_t change,
                const std::vector<ScriptedName>& names,
                const Call& call,
                const Finished& finished,
                int tries = 1);
    void touch_directory(InodeId directory, const Finished& finished);  // a held one
    ReplayCalls::Entry entry_of(const ScriptedName& name) const;

    Script* script() const { return script_.get(); }  // of the running replay
    bool replays_at(const Place& place) const;
    void attributes_sent(const client::Attr& attr);
    void before_naming(InodeId node);
    bool delays_attributes(InodeId file, const Task& then);

private:
    void run(std::unique_ptr<Script> script,
             ReplayThread::Job job,
             const std::function<void(const Script&, int error)>& done);
    void get_attributes(InodeId file, Nanos patience, const client::Done<client::Attr>& done);
    void send_delayed();
    void hold_by_path(InodeId directory, const std::function<void(int error)>& done, int tries = 1);
    void hold_by_name(const ScriptedName& name, const std::function<void(int error)>& done);

    OwnLoop loop_;
    Session& session_;
    ScriptHost host_;
    InodeId hidden_;
    uint64_t hidden_names_ = 0;
    bool is_read_only_ = false;
    std::set<InodeId> held_;
    std::vector<Place> places_;  // of the replay, also between its tries
    std::unique_ptr<Script> script_;
    std::vector<Task> delayed_;  // until its call has returned
    Lifetime lifetime_;
    ReplayThread thread_;
};

}  // namespace lumeofs::fusefs
