// SPDX-License-Identifier: Apache-2.0
// Shell: one job of a user on a GuardedMount, written as commands that are joined by `&&`.
//
// It enters each call and each acknowledged change in the LossBook. A call may fail only if a fault
// may have lost something since the job began, or if the book allows a fence. A job ends at its
// first failure, and closes its files as an exit does. single-thread: the simulation.
#pragma once

#include <deque>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/loss_book.h"
#include "tests/support/world/guarded_mount.h"

namespace lumeofs::sim {

using Command = std::function<void(const client::StatusDone&)>;
Command in_sequence(std::vector<Command> commands);  // until one fails
Command when_reached(std::function<Command()> make);
Command ignoring_failure(Command command);
Command just(Task task);

// The host that all jobs share.
struct ShellHost {
    Cluster& cluster;
    GuardedMount& mount;
    LossBook& book;
    std::function<void(const char* call)> on_success = {};
    InodeId directory = {};  // it is private to nobody
    bool is_sole_writer = false;
    int32_t last_pid = 0;
    uint64_t calls = 0;
    std::set<InodeId> files = {};              // that jobs have opened
    std::set<InodeId> synced = {};             // through a descriptor of a job
    std::vector<client::Location> names = {};  // that jobs have created, oldest first
    std::vector<InodeId> written = {};         // likewise

    bool was_full() const { return (cluster.excuses & kNoRoom) != 0; }
};

class Shell {
public:
    Shell(ShellHost& host, client::Author author, Prng random);
    virtual ~Shell() = default;

    void run(const Command& script, const client::StatusDone& done);

protected:
    static constexpr uint32_t kWriteOnly = 1, kReadAndWrite = 2;

    struct Path {
        const Path* parent = nullptr;
        std::string name;
        InodeId ino = {};  // as last seen
        // While it is open:
        client::HandleId handle = 0;
        uint32_t flags = 0;
        uint64_t offset = 0;
        LossBook::Change* data = nullptr;
        bool is_reported = false;  // a write or an fsync has failed
        Bytes contents = {};       // of the last read

        client::Location location() const { return {parent->ino, name}; }
    };
    Path& path(const Path& parent, std::string name);

    Command lookup(Path& file);  // it succeeds with `ino` 0 if there is no such name
    Command mkdir(Path& dir);
    Command create(Path& file, uint32_t flags, Errc allowed = Errc::ok);
    Command open(Path& file, uint32_t flags);
    Command write(Path& file, uint8_t byte, uint64_t size);
    Command fallocate(Path& file, uint32_t mode, uint64_t size);
    Command read(Path& file, uint64_t size);
    Command fsync(Path& file);
    Command close(Path& file);
    Command rename(Path& from, Path& to, uint32_t flags = 0);
    Command link(Path& from, Path& to);
    Command unlink(Path& file);
    Command truncate(Path& file, uint64_t size);
    Command sync();  // lumeofs sync
    Command accept_loss();
    Command sleep(Nanos most);
    Command spawn(client::Author author);  // another process goes on

    bool is_undisturbed() { return host_.book.hazards() == hazards_; }
    void fail(const std::string& what) const;

    ShellHost& host_;
    const client::Author author_;
    Prng random_;
    const std::string name_;
    Path top_;
    LossBook::Moment began_ = 0, ended_ = LossBook::kNever;
    bool is_tracked_ = true;  // else its changes stay out of the book
    int errors_due_ = 0;      // so many calls may still report an earlier loss

private:
    using Request =
        std::function<void(client::Vfs&, const client::Caller&, const client::StatusDone&)>;

    Command call(LossBook::Call kind, Path& subject, Request request, Errc allowed = Errc::ok);
    template <typename Effect>
    auto on_ok(Effect effect, client::StatusDone done);
    void judge(const LossBook::Call& call, const Path& subject, const Status& status);
    client::Done<client::Opened> opened(Path& file, uint32_t flags, client::StatusDone done);
    void note(LossBook::Change::Kind kind, InodeId ino, const Path& at);

    client::Caller caller_;
    uint64_t hazards_ = 0;  // when it began
    std::deque<Path> paths_;
};

}  // namespace lumeofs::sim
