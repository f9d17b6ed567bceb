// SPDX-License-Identifier: Apache-2.0
// KernelConnection: the mount and its descriptor of /dev/fuse. The guard owns it, so it outlives
// each client. Root mounts by itself, and other users through libfuse's fusermount3.
// single-thread: the guard.
#pragma once

#include <memory>

#include "fuse/kernel/convert.h"
#include "fuse/kernel/mount_options.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

// A libfuse session with the options of this mount, not yet connected.
Result<fuse_session*> new_libfuse_session(const MountOptions& options,
                                          const fuse_lowlevel_ops& handlers,
                                          void* user);

class KernelConnection {
public:
    static Result<std::unique_ptr<KernelConnection>> mount(const MountOptions& options);
    // One that another guard has mounted. The caller keeps its descriptors.
    static std::unique_ptr<KernelConnection> adopt(const MountOptions& options,
                                                   int device,
                                                   int abort_file,
                                                   dev_t number);

    int device() const { return device_; }
    int abort_file() const { return abort_file_.get(); }  // negative without fusectl
    int lifeline() const { return lifeline_; }            // negative without auto_unmount
    dev_t number() const { return number_; }
    bool is_closed() const;  // unmounted or aborted

    // Both end every request. After abort() the mount point stays, and answers ENOTCONN.
    void unmount();
    void abort();
    void close_device();  // the mount continues if another process has it open

private:
    MountOptions options_;
    fuse_session* libfuse_ = nullptr;  // if that has mounted
    int device_ = -1;
    OwnedFd abort_file_;
    int lifeline_ = -1;
    dev_t number_ = 0;
};

}  // namespace lumeofs::fusefs
