// SPDX-License-Identifier: Apache-2.0
// The state of a file under its write lease, to and from the journal. Pure.
#pragma once

#include <functional>

#include "client/inode/inode.h"
#include "client/journal/journal_contents.h"

namespace lumeofs::client {

wire::JournalLease journaled_lease(const Lease& lease);
wire::JournalFileT describe_file(const Inode& inode);  // requires: it has a lease

// Gives a file without a lease that lease and the same changes, under the same numbers. `written`
// is called after each write.
void restore_file(const JournalContents::File& saved,
                  Inode& inode,
                  const std::function<void(const JournalContents::Write&)>& written);

// Takes over the answer to a mutation of the predecessor, which may have done so already.
// `covered` is the last change that it commits.
void learn_outcome(Inode& inode,
                   const wire::MutationOpUnion& op,
                   uint64_t covered,
                   const wire::AttrT* attr);

}  // namespace lumeofs::client
