// SPDX-License-Identifier: Apache-2.0
// Recalls other sessions' read leases on a directory and on the files of one page of its listing,
// all at once, for a `sole_writer` mount that is about to change them.
//
// It only prepares a survey: DirectoryLeases decides afterwards what the mount gets (N1). So it
// leaves writers alone, and waits only briefly for a reader that does not respond.
// single-thread: the metad loop.
#pragma once

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

// False: the query asks for no recall, or needs none. Otherwise `then` is called later.
bool recall_page_readers(Clients& clients, const wire::QueryT& query, Task then);

}  // namespace lumeofs::metad
