// SPDX-License-Identifier: Apache-2.0
#include "fuse/ops/clones.h"

#include "client/crash_ledger.h"
#include "client/mount.h"
#include "common/base/inode_flags.h"

namespace lumeofs::fusefs {

void prepare_clone(fuse_req_t req, client::HandleId handle) {
    Session& s = session_of(req);
    s.run_at(req, "ioctl", {}, [=, &s](const RequestPtr& r) {
        const client::HandlePtr file = s.vfs().parts().handle(handle);
        if (!file) return r->error(Status(Errc::badf));
        if (file->writer) {
            file->flags |= client::OpenMode::kOnlyShares;
            if (s.ledger()) s.ledger()->add_flags(handle, client::OpenMode::kOnlyShares);
            return r->ioctl({});
        }
        const auto answer = [](Request& q, const client::Attr& attr) {
            (attr.flags & InodeFlags::kLostData) != 0 ? q.error(Status(Errc::nodata)) : q.ioctl({});
        };
        s.vfs().getattr(r->caller(), file->ino, handle, done_with<client::Attr>(r, answer));
    });
}

}  // namespace lumeofs::fusefs
