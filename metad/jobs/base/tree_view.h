// SPDX-License-Identifier: Apache-2.0
// TreeView: reads the live tree or one snapshot from the applied state, without leases.
// A deleted snapshot reads as empty. single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>

#include "common/base/bytes.h"
#include "common/wire/views.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

class TreeView {
public:
    TreeView(FileReads& files, uint64_t view) : files_(files), view_(view) {}

    uint64_t id() const { return view_; }
    std::optional<wire::AttrT> attr(InodeId ino) const;  // none for an inode without a name
    std::optional<wire::AttrT> child(InodeId dir, const std::string& name) const;
    wire::MetaReplyT page(InodeId dir, uint64_t cookie) const;  // at most 65 entries
    std::string link_target(InodeId ino) const;
    Bytes xattrs(InodeId ino) const;  // all names and values, for comparison
    // Identifies the data, for comparison. None: the file has too many chunks for one reply.
    std::optional<Bytes> contents(const wire::AttrT& file) const;

private:
    template <typename Op>
    wire::MetaReplyT ask(Op op) const;

    FileReads& files_;
    const uint64_t view_;
};

}  // namespace lumeofs::metad
