// SPDX-License-Identifier: Apache-2.0
#include "fuse/ops/cache.h"

#include <fcntl.h>

#include <cstring>

#include "client/cache/disk_cache.h"
#include "client/mount.h"
#include "client/ops/warmup.h"
#include "common/admin/mount_warmup.h"

namespace lumeofs::fusefs {
namespace {

void serve_warmup(const RequestPtr& request, client::HandleId handle, View message) {
    using client::WarmupAction;
    WarmupMessage asked;
    if (message.size() != sizeof asked) return request->error(Status(Errc::inval));
    std::memcpy(&asked, message.data(), sizeof asked);
    if (asked.action > WarmupMessage::kEvict) return request->error(Status(Errc::inval));
    const WarmupAction action = asked.action == WarmupMessage::kFill    ? WarmupAction::fill
                                : asked.action == WarmupMessage::kEvict ? WarmupAction::evict
                                                                        : WarmupAction::check;
    client::Mount& mount = request->session().vfs().parts();
    const client::HandlePtr file = mount.handle(handle);
    if (!file || !file->inode || (file->flags & client::OpenMode::kAccess) == O_WRONLY)
        return request->error(Status(Errc::badf));
    const auto answer = [asked](Request& q, const client::WarmupStep& step) {
        const WarmupMessage reply{
            asked.action, asked.offset, step.length, step.cached, step.missing};
        q.ioctl({reinterpret_cast<const uint8_t*>(&reply), sizeof reply});
    };
    client::Caller caller = request->caller();
    const auto done = mount.tracker.track<client::WarmupStep>(
        caller, "warmup", file->ino, done_with<client::WarmupStep>(request, answer));
    client::warm_up(mount.reader, caller, file->inode, action, {asked.offset, asked.length}, done);
}

}  // namespace

void warmup_request(fuse_req_t req, client::HandleId handle, View message) {
    session_of(req).run(
        req, "ioctl", [&](const RequestPtr& r) { serve_warmup(r, handle, message); });
}

Json disk_cache_json(Session& session) {
    const client::DiskCache* cache = session.vfs().parts().reader.disk_cache();
    if (cache == nullptr) return {};
    const client::DiskCacheStatus status = cache->status();
    return {{"size_bytes", session.options().client.disk_cache.bytes},
            {"cached_bytes", status.bytes},
            {"extents", status.extents},
            {"hits", status.hits},
            {"hit_bytes", status.hit_bytes},
            {"misses", status.misses},
            {"miss_bytes", status.miss_bytes},
            {"read_errors", status.read_errors},
            {"dropped_bytes", status.dropped_bytes},
            {"evicted_bytes", status.evicted_bytes},
            {"loading", status.is_loading},
            {"problem", Json::unless_empty(status.problem)}};
}

}  // namespace lumeofs::fusefs
