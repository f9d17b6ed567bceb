// SPDX-License-Identifier: Apache-2.0
// The temporary snapshot from which a clone is made.
#include "client/base/view_numbers.h"
#include "client/remote/inside.h"

namespace lumeofs::client {

Result<RemoteFs::Inside::CloneSnapshot> RemoteFs::Inside::take_snapshot(const Attr& directory) {
    if (caller.uid != 0) return Status(Errc::perm, "only root may take a snapshot");
    CloneSnapshot snapshot{{}, ".clone-" + std::to_string(system_random()), directory};
    if (ViewNumbers::is_view(directory.ino)) return snapshot;
    const std::string snapdir = ClientOptions().snapdir;
    LFS_ASSIGN(const Attr list, call<Result<Attr>>(&Vfs::lookup, directory.ino, snapdir));
    if (!ViewNumbers::is_view(list.ino))
        return Status(Errc::exist, "the tree has an entry called " + snapdir + "; rename it");
    snapshot.list = list.ino;
    LFS_ASSIGN(snapshot.top, call<Result<Attr>>(&Vfs::mkdir, list.ino, snapshot.name, 0755u));
    return snapshot;
}

Status RemoteFs::Inside::remove_snapshot(const CloneSnapshot& snapshot) {
    return snapshot.list ? call<Status>(&Vfs::rmdir, snapshot.list, snapshot.name) : Status();
}

}  // namespace lumeofs::client
