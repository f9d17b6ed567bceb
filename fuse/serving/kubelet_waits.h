// SPDX-License-Identifier: Apache-2.0
// KubeletWaits: keeps the kubelet from waiting out an outage on a mount of the Kubernetes driver.
//
// The kubelet calls stat on a pod's subPath mounts before it calls the driver, and so does the
// umount(8) that it runs. Both continue after EIO. So while the session has no lease, their reads
// of metadata are interrupted, and fail with RawFacts::if_abandoned. Other processes keep waiting.
// See "The kubelet in an outage" in docs/design/HANDOVER.md. single-thread: the loop.
#pragma once

#include <set>
#include <string>

#include "client/vfs.h"
#include "fuse/kernel/mount_options.h"

namespace lumeofs::fusefs {

class KubeletWaits {
public:
    KubeletWaits(client::Vfs& vfs, const MountOptions& options);

    void tick();

private:
    client::Vfs& vfs_;
    std::string socket_;                // of the kubelet; "" if the mount is not for one
    std::set<client::OpId> of_others_;  // waiting operations whose caller has been checked
    bool has_warned_ = false;
};

}  // namespace lumeofs::fusefs
