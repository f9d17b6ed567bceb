// SPDX-License-Identifier: Apache-2.0
// Atimes: times of access, which cost no message for each read. A new one is shown on this mount at
// once. The leader hears of many together, within five seconds, and recalls nothing for them: other
// mounts show the old one for as long as they keep the inode. single-thread: the loop.
#pragma once

#include "client/inode/inodes.h"
#include "client/names/known_names.h"

namespace lumeofs::client {

class Atimes {
public:
    Atimes(Loop& loop,
           MetaClient& meta,
           KnownNames& names,
           Inodes& inodes,
           const ClientOptions& options)
        : meta_(meta), names_(names), inodes_(inodes), options_(options), timer_(loop) {}

    bool is_due(Attr attr) const;
    bool is_strict() const { return options_.atime(false) == Atime::strict; }
    void read(const Attr& attr);
    void forget(InodeId ino) { touched_.erase(ino); }  // a program sets it
    void lay_over(Attr* attr) const;
    void tell();

private:
    void told(const wire::TouchT& op);

    MetaClient& meta_;
    KnownNames& names_;
    Inodes& inodes_;
    const ClientOptions& options_;
    std::map<InodeId, AtimeMove> touched_;  // until the leader has it
    bool telling_ = false;
    Timer timer_;
};

}  // namespace lumeofs::client
