// SPDX-License-Identifier: Apache-2.0
// `lumeofs upload | download | verify | ls | cat | rm | chown | clone`: files and whole directories
// between the local machine and the cluster through the client library, without a mount. Uploads
// are synced before they count. verify compares XXH3 sums of both sides.
// Exit status: 0; 1 an error or a difference; 2 no metad could be asked.
// Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "client/remote/remote_fs.h"

namespace lumeofs::cli {

int upload(Call& call);
int download(Call& call);
int compare(Call& call);  // `verify LOCAL REMOTE`
int list_directory(Call& call);
int print_file(Call& call);
int clone_file(Call& call);
int change_owner(Call& call);
int remove_file(Call& call);

// The name of a copy of REMOTE. That of a symbolic link is its own.
std::string name_of_copy(const Call& call);
int tell_of_clone(const Call& call,
                  const client::RemoteFs::Cloned& done,
                  const std::string& target);

}  // namespace lumeofs::cli
