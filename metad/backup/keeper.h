// SPDX-License-Identifier: Apache-2.0
// Keeper: the backups that one metad writes on its own host, by the schedule or by an order; and
// the one that it is handing out over the network.
//
// Each metad follows the schedule for itself, and asks nobody. It goes on from the files that it
// finds in the folder, if they are of its own history. Else, or where its log has a gap, it begins
// with a full backup. It looks again if its last full backup disappears, as below a disk that is
// mounted late. The folder is touched on another thread only: it may hang, and nobody but the
// backup waits then. A metad without a leader, or under METADATA_OLD, writes nothing by the
// schedule: an old state must not take the place of good backups.
// single-thread: the metad loop.
#pragma once

#include "common/base/lifetime.h"
#include "common/env/encryption_gate.h"
#include "common/env/own_loop.h"
#include "common/env/side_work.h"
#include "metad/backup/schedule.h"
#include "metad/backup/source.h"

namespace lumeofs::backup {

class Keeper {
public:
    // `side` may be null.
    Keeper(const Metad& metad,
           FileSystem& fs,
           SideWork* side,
           std::shared_ptr<EncryptionGate> encryption);

    void tick();                              // every beat
    Status write_to(const std::string& dir);  // begins a full one; busy: another is under way
    Json status() const;
    // Its own in the folder of the schedule, as of its last look there, and the last ordered one.
    std::vector<Stored> full_backups() const;
    bool is_in_folder() const { return aside_ != nullptr; }  // then its destructor waits
    Nanos last_success() const { return last_ ? last_->head.taken_at : 0; }
    // The log is to keep the entries behind this one.
    std::optional<LogIndex> copied() const;

    // One stream at a time; it ends when nobody reads it. A piece may be asked for twice.
    void open_stream(std::function<void(Result<uint64_t>)> opened);
    Result<Bytes> read_stream(uint64_t id, uint64_t piece);

private:
    struct Job {
        Kind kind;
        std::string dir;
        std::optional<Retention> retention;  // of the schedule; none: by an order
        std::shared_ptr<Source> source = {};
        std::shared_ptr<NewFile> file = {};
    };
    struct Stream {
        uint64_t id = 0;
        std::shared_ptr<Source> source;
        Nanos used_at = 0;
        uint64_t given = 0;
        Bytes last = {};
    };

    void read_schedule();
    void follow_schedule(const ConsensusStatus& raft);
    bool can_go_on() const;  // the log has all that is behind chain_
    void note_scheduled(const Stored& file);
    Nanos late_from(Nanos wall) const;
    void note_listed(const std::vector<Stored>& files);
    void look_into_folder();
    void forget_folder();
    void confirm_folder(Task then);
    void begin(Job job);
    void open_source();
    void write_piece();
    void finish();
    void end(const Status& status);
    void aside(std::function<Status()> work, std::function<void(const Status&)> then);

    OwnLoop loop_;
    const Metad metad_;
    FileSystem& fs_;
    SideWork* const side_;
    const std::shared_ptr<EncryptionGate> encryption_;
    std::optional<Schedule> schedule_;
    uint64_t version_ = 0;  // of the records that it was read from
    bool is_outdated_ = false;
    bool has_looked_ = false;
    std::optional<Stored> last_;  // full backup, of either kind of job
    std::vector<Stored> listed_;  // the full ones in the folder of the schedule
    Nanos scheduled_at_ = 0;      // the last full one in the folder of the schedule
    std::string scheduled_path_;  // of that one
    Nanos confirmed_at_ = 0;      // that it is still there
    Nanos late_from_ = 0;         // by the monotonic clock
    std::optional<Head> chain_;   // the next log goes on from this file
    std::optional<Job> job_;
    std::string trouble_;
    Nanos failed_at_ = 0;
    std::optional<Stream> stream_;
    Lifetime lifetime_;
    std::unique_ptr<SideJob> aside_;  // goes first
};

}  // namespace lumeofs::backup
