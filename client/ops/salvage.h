// SPDX-License-Identifier: Apache-2.0
// Salvage: saves acknowledged data that cannot be written in place, as new files in the recovery
// directory (R4). A saved file has the uncommitted ranges at their offsets, and holes elsewhere.
// Changes without data are listed in a report, which is saved in the same way.
//
// Files are saved one at a time with ordinary operations. Their data stays in memory until that
// has succeeded. single-thread: the loop.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "client/names/recovery_paths.h"
#include "client/ops/open_files.h"
#include "client/ops/unapplied_change.h"
#include "client/ops/writer.h"

namespace lumeofs::client {

class Salvage {
public:
    Salvage(OwnLoop& loop,
            RecoveryPaths& paths,
            Inodes& inodes,
            Changes& changes,
            OpenFiles& files,
            Writer& writer,
            const ClientOptions& options)
        : loop_(loop),
          paths_(paths),
          inodes_(inodes),
          changes_(changes),
          files_(files),
          writer_(writer),
          options_(options) {}

    void add(const Inode& inode);
    // Reports a dropped log, saves what it created without data, and notes the other paths.
    void add(const std::deque<NameLog::Entry>& dropped);
    // Keeps the data of a failed write-back. After ENOSPC it does so only if the writer cannot be
    // expected to handle the error: it has closed the file, or wrote before an outage.
    void on_failure(Inode& inode, Errc why);
    void on_outage_over() { outage_ended_ = loop_.now(); }

    size_t pending() const { return queue_.size(); }
    // False if nothing is pending, or the cluster has refused the last attempt.
    bool progressing() const { return !queue_.empty() && refusal_.is_ok(); }
    // Calls `done` when nothing is pending, or with the error once the cluster refuses a file.
    void when_saved(StatusDone done);

    // --- for people, while files are pending
    uint64_t pending_bytes() const;
    Nanos stalled_for() const { return loop_.now() - progressed_at_; }
    std::string waits_for() const;

private:
    struct File {
        Attr attr;
        std::vector<WriteBuffer::Piece> pieces;
        std::string link_target;
        InodeId copy;                               // once it is created
        std::vector<UnappliedChange> changes = {};  // only a report has them

        Caller owner() const { return {.uid = attr.uid, .gid = attr.gid, .recovers = true}; }
    };

    void report(const NameLog::Entry& entry);
    void enqueue(File file);
    // Each of these concerns the first file of the queue.
    void start();
    void compose_report(size_t change, size_t path);
    void create(const Location& location);
    void on_opened(const Result<Opened>& opened);
    void write_from(size_t piece);
    void set_attributes();
    void finish(const Status& status);

    OwnLoop& loop_;
    RecoveryPaths& paths_;
    Inodes& inodes_;
    Changes& changes_;
    OpenFiles& files_;
    Writer& writer_;
    const ClientOptions& options_;
    std::deque<File> queue_;
    HandlePtr handle_;  // of the copy
    Status refusal_;    // of the last attempt
    bool is_second_try_ = false;
    Nanos progressed_at_ = 0;
    std::vector<StatusDone> waiting_;
    int backoff_ = 0;  // doublings of the pause
    std::string report_text_;
    Nanos outage_ended_ = 0;
};

}  // namespace lumeofs::client
