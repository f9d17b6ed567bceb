// SPDX-License-Identifier: Apache-2.0
// The parts of a RemoteFs, for its own sources.
#pragma once

#include <sys/stat.h>

#include "client/remote/remote_fs.h"
#include "client/vfs.h"
#include "common/auth/keyrings.h"
#include "common/env/await.h"
#include "common/env/daemon.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"

namespace lumeofs::client {

struct RemoteFs::Inside {
    explicit Inside(const std::optional<auth::Token>& key)
        : keys(key ? std::make_shared<auth::TokenKeys>(auth::Tokens{*key}) : nullptr) {
        // A newer generation would go with this program, and the cluster believe it to be on disk.
        if (keys) keys->save = [](const auth::Tokens&) { return Status(Errc::rofs); };
    }

    RealLoop loop;
    std::shared_ptr<auth::TokenKeys> keys;
    DetourTransport transport{
        loop, std::make_unique<NngTransport>(loop, keys), Prng(system_random())};
    std::unique_ptr<Vfs> vfs;
    Caller caller;
    bool (*is_interrupted)() = nullptr;

    Status check_interrupt() const {
        return is_interrupted && is_interrupted() ? Status(Errc::intr) : Status();
    }
    // Calls `method` of Vfs for `caller`, and waits for the answer.
    template <typename Answer, typename Method, typename... Args>
    Answer call(Method method, const Args&... args) {
        return await<Answer>(loop,
                             [&](auto done) { std::invoke(method, *vfs, caller, args..., done); });
    }
    uint64_t bytes_shared() {
        return await<uint64_t>(loop, [this](auto done) { done(vfs->status().bytes_shared); });
    }

    // The client answers from its caches only for a caller whose rights need no check. These give
    // such a caller if leased attributes show that the leader would agree. On the loop.
    Caller caller_to_search(InodeId directory) const;
    Caller caller_to_change(InodeId ino, const SetAttrs& changes) const;

    template <typename Op>
    Result<uint64_t> order_job(Op op);  // leader_jobs.cc

    struct CloneSnapshot {
        InodeId list;      // the snapshot directory; none if `top` was in a snapshot already
        std::string name;  // .clone-NUMBER
        Attr top;
    };
    Result<CloneSnapshot> take_snapshot(const Attr& directory);
    Status remove_snapshot(const CloneSnapshot& snapshot);
};

// A name of the same file that is not a symbolic link.
inline Result<Location> follow_links(RemoteFs& fs, Path path) {
    constexpr int kLinksMax = 40;
    for (int i = 0; i < kLinksMax; ++i) {
        LFS_ASSIGN(Location at, fs.locate(path));
        LFS_ASSIGN(const Attr entry, fs.find_link(at));
        if (!S_ISLNK(entry.mode)) return at;
        LFS_ASSIGN(path.text, fs.read_link(entry.ino));
        path.from = path.text.starts_with('/') ? InodeId{} : at.parent;
    }
    return Status(Errc::loop);
}

}  // namespace lumeofs::client
