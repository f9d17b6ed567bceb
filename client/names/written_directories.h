// SPDX-License-Identifier: Apache-2.0
// WrittenDirectories: the write leases of directories at this mount
// (metad/sessions/directory_leases.h).
//
//   none      a change wants it, and the leader grants it with a page of the listing   -> held
//             the directory is made in the log                                         -> held
//   held      revoke, attach, or nothing was changed there for a while                 -> closing
//   closing   the leader has all that the log says of it: GiveBack is sent             -> leaving
//   leaving   that is answered                                                         -> none
//
// The listing is a *survey*: the cache learns the names, and which files are ours alone. Each
// further change there asks for one more page. After a refusal nobody asks for a moment.
//
// By default a mount asks only for a directory that it has just created, and gives it back for good
// at any recall: every held directory is *private*. With `sole_writer` it asks for any directory,
// and a flush recall leaves a busy one held.
// single-thread: the loop.
#pragma once

#include <map>
#include <vector>

#include "client/names/known_names.h"
#include "client/names/quota_scope.h"

namespace lumeofs::client {

class WrittenDirectories {
public:
    WrittenDirectories(OwnLoop& loop,
                       MetaClient& meta,
                       KnownNames& names,
                       const ClientOptions& options)
        : loop_(loop), meta_(meta), names_(names), options_(options) {}

    // False: it is not to be had now. Else `then` is called when we have it, or were refused.
    // `recall_readers`: its survey first takes other sessions' read leases away.
    bool take(InodeId dir, Task then, bool recall_readers);
    // Gives it back if a survey with `recall_readers` may cover more of its files.
    void give_back_if_partial(InodeId dir);
    bool logs_acls() const { return logs_acls_; }
    void use(InodeId dir);      // for a change
    void keep(InodeId dir);     // a file in it is being written
    void created(InodeId dir);  // by a committed mkdir
    // In the log, just now.
    void made(InodeId dir, InodeId parent);
    void removed(InodeId dir);
    // False below a long chain of logged directories: only the leader can enforce the depth limit.
    bool may_log_mkdir(InodeId parent) const { return directories_.at(parent).nesting < 64; }
    const QuotaScope* quota_scope(InodeId held) const { return directories_.at(held).quotas.get(); }

    void on_recall(const wire::RecallT& recall);
    void give_back(InodeId dir);
    void give_all_back();
    bool holds_any() const;
    void tick();
    void declare(std::vector<wire::OpenRecordT>* records) const;
    bool is_leased(InodeId dir) const;  // as far as an Attach would declare it
    void inherit(InodeId dir) { directories_[dir].state = State::held; }  // for the journal's log
    void on_lost(InodeId dir);
    void on_session_lost();

private:
    enum class State : uint8_t { none, held, closing, leaving };
    struct Directory {
        State state = State::none;
        Nanos used = 0;
        Nanos new_until = 0;  // until then, it is worth asking for as a private directory
        InodeId parent, top;  // if it was made in the log
        Nanos refused_until = 0;
        uint32_t changes_refused = 0;  // since it was last held
        bool asking = false;
        bool void_grant = false;  // it was given back while we asked [27]
        bool surveyed = false;
        bool recalls_readers = false;
        bool is_partial = false;  // another session has something of a surveyed file
        uint64_t cookie = 0;
        uint32_t pages = 0;
        uint32_t nesting = 0;  // below the nearest directory that was not made in the log
        QuotaScopePtr quotas;
        std::vector<Task> waiting;
    };

    bool wants_any() const;
    void keep_ancestors(const Directory& directory);
    void survey(InodeId dir, Directory& directory);
    void on_page(InodeId dir, const MetaAnswer& answer, uint64_t epoch, bool first);
    void close(InodeId dir, bool removed);
    void send_give_backs();

    OwnLoop& loop_;
    MetaClient& meta_;
    KnownNames& names_;
    const ClientOptions& options_;
    std::map<InodeId, Directory> directories_;
    std::vector<InodeId> to_give_back_;  // gathered for one message
    uint64_t sessions_lost_ = 0;
    bool logs_acls_ = false;  // as of the last grant
};

}  // namespace lumeofs::client
