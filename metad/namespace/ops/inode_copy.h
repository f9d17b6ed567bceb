// SPDX-License-Identifier: Apache-2.0
// InodeCopy: fills a new inode from one in a snapshot, for the clone of a tree.
//
// A large inode takes several commands. The size of the copy says how many pieces it has, so no
// position is stored. The attributes come last. The caller saves the row, also after an error.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

class InodeCopy {
public:
    InodeCopy(OpContext& ctx, uint64_t snapshot, const InodeRow& from, InodeRow& to)
        : ctx_(ctx), then_(ctx.t, snapshot), from_(from), to_(to) {}

    void drop_inherited_acls();
    // Data and extended attributes. False: the command is full, and more is left.
    // Errc::opnotsupp: the chunks cannot be shared.
    Result<bool> copy_contents();
    void copy_attributes();  // without the flags of chattr(1)

    uint64_t bytes_stored = 0;  // in the database

private:
    bool has_room() const;
    Result<bool> share_pieces();
    bool copy_xattrs();

    OpContext& ctx_;
    Tables& t_ = ctx_.t;
    const Moment then_;
    const InodeRow& from_;
    InodeRow& to_;
};

}  // namespace lumeofs::metad
