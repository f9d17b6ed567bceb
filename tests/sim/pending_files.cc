// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/pending_files.h"

#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {
namespace {

struct OpenAttempt {
    Cluster& cluster;
    client::Vfs& vfs;
    client::Location name;  // without a name, `parent` is the file itself
    std::function<void(client::Done<client::Opened>)> open;
    client::Done<client::Opened> done;
    bool was_pending = false;
};

// Another client may clear the mark while the refusal is on its way.
void watch_mark(const std::shared_ptr<OpenAttempt>& attempt, Nanos delay) {
    World& world = attempt->cluster.world;
    world.at(world.now() + delay, [weak = std::weak_ptr(attempt)] {
        const auto open = weak.lock();
        if (!open) return;
        watch_mark(open, 50 * kMillisecond);
        metad::MetadServer* leader = open->cluster.leader();
        if (leader == nullptr) return;
        const auto& [parent, name] = open->name;
        const auto ino = name.empty() ? parent : leader->state().resolve(parent, name);
        const auto attr = ino ? leader->state().inode(*ino) : std::nullopt;
        open->was_pending |= attr && (attr->flags & InodeFlags::kDataPending) != 0;
    });
}

void attempt_open(const OpenAttempt& request) {
    const auto attempt = std::make_shared<OpenAttempt>(request);
    attempt->was_pending = false;
    // Only the state of the default volume is in reach.
    if (request.cluster.shape().volumes == 0) watch_mark(attempt, 0);
    request.open([attempt](const Result<client::Opened>& opened) {
        if (opened.code() != Errc::io) return attempt->done(opened);
        const auto found = [=](const Result<client::Attr>& attr) {
            if (!attr || !is_pending(*attr))
                return attempt->was_pending ? attempt_open(*attempt) : attempt->done(opened);
            client::SetAttrs touch;
            touch.mtime_now = true;
            attempt->vfs.setattr({}, attr->ino, 0, touch, [=](const Result<client::Attr>& now) {
                now ? attempt_open(*attempt) : attempt->done(now.status());
            });
        };
        const auto& [parent, name] = attempt->name;
        name.empty() ? attempt->vfs.getattr({.check = true}, parent, 0, found)
                     : attempt->vfs.lookup({.check = true}, parent, name, found);
    });
}

}  // namespace

void open_or_touch(Cluster& cluster,
                   size_t client,
                   InodeId ino,
                   uint32_t flags,
                   const client::Done<client::Opened>& done) {
    client::Vfs& vfs = *cluster.client(client).vfs;
    const auto open = [=, &vfs](const auto& opened) { vfs.open({}, ino, flags, opened); };
    attempt_open({cluster, vfs, {ino, ""}, open, done});
}

void create_or_touch(Cluster& cluster,
                     size_t client,
                     const client::Location& name,
                     uint32_t flags,
                     const client::Done<client::Opened>& done,
                     const client::Caller& caller) {
    client::Vfs& vfs = *cluster.client(client).vfs;
    const auto open = [=, &vfs](const auto& opened) {
        vfs.create(caller, name.parent, name.name, 0644, flags, opened);
    };
    attempt_open({cluster, vfs, name, open, done});
}

}  // namespace lumeofs::sim
