// SPDX-License-Identifier: Apache-2.0
// Changes that name an inode of a view (view_numbers.h). mkdir, rmdir and rename in `.snap` are
// about snapshots. A rename out of the trash restores, a removal there purges. All else is
// Errc::rofs. single-thread: the loop.
#pragma once

#include "client/names/known_names.h"

namespace lumeofs::client {

bool names_view(const wire::MutationOpUnion& op);
void change_view(MetaClient& meta,
                 KnownNames& names,
                 const Caller& caller,
                 const wire::MutationOpUnion& op,
                 const MetaDone& done);

}  // namespace lumeofs::client
