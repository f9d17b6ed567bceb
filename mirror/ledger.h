// SPDX-License-Identifier: Apache-2.0
// Ledger: what `conflicts --apply` has done, in a file at the serving site. So a run may be killed
// and repeated, and does not undo what people have done with the files since.
//
// A line is "STATE INODE COPY DIRECTORY NAME", and ends with a NUL, which no name has. The fsync
// of a line makes all that it tells of durable.
//
// A change and its line are two commits, so an *attempt* precedes each change. It has the version
// of an inode that the change raises: if that is still current, the change was not made. The line
// is "b 0 0 0 INODE VERSION DIRECTORY NAME", which release 0.2.0 ignores. Version 0 withdraws it.
// Blocking; single-thread: main.
#pragma once

#include "mirror/conflicts.h"
#include "mirror/line.h"

namespace lumeofs::mirror {

class Ledger {
public:
    Ledger(Line& line, Site& site) : line_(line), site_(site) {}
    ~Ledger();

    // Without `to_write` notes are kept in memory only.
    Status open(InodeId dir, const std::string& name, bool to_write);
    Status note_begun(const Item& item) { return note('b', item, {}); }
    Status note_taken(const Item& item, InodeId copy) { return note('t', item, copy); }
    Status note_attempt(const Item& item, uint64_t version);
    Status withdraw_attempt(const Item& item) {
        return attempted_at(item) != 0 ? note_attempt(item, 0) : Status();
    }

    uint64_t attempted_at(const Item& item) const;  // the version; 0: there is no attempt
    const Taken& taken() const { return taken_; }
    bool was_begun(const Item& item) const { return begun_.contains({item.ino, item.at}); }
    InodeId copy_of(InodeId ino) const;  // itself, if there is none
    InodeId original_of(InodeId ino) const;

private:
    Status note(char state, const Item& item, InodeId copy);
    void take(char state, InodeId ino, InodeId copy, const Name& at);

    Line& line_;
    Site& site_;
    client::HandleId handle_ = 0;
    bool writes_ = false;
    Taken taken_;
    std::map<InodeId, InodeId> originals_;
    std::set<std::pair<InodeId, Name>> begun_;
    std::map<std::pair<InodeId, Name>, uint64_t> attempts_;
};

}  // namespace lumeofs::mirror
