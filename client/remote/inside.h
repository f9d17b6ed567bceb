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

    // Calls `method` of Vfs for `caller`, and waits for the answer.
    template <typename Answer, typename Method, typename... Args>
    Answer call(Method method, const Args&... args) {
        return await<Answer>(loop,
                             [&](auto done) { std::invoke(method, *vfs, caller, args..., done); });
    }
    uint64_t bytes_shared() {
        return await<uint64_t>(loop, [this](auto done) { done(vfs->status().bytes_shared); });
    }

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

inline void split(const std::string& path, std::string* parent, std::string* name) {
    std::string whole = path;
    while (whole.size() > 1 && whole.back() == '/') whole.pop_back();
    const size_t slash = whole.rfind('/');
    *parent = slash == std::string::npos ? "" : whole.substr(0, slash);
    *name = slash == std::string::npos ? whole : whole.substr(slash + 1);
}

// A path to the same file whose last component is not a symbolic link.
inline Result<std::string> follow_links(RemoteFs& fs, std::string path) {
    constexpr int kLinksMax = 40;
    for (int i = 0; i < kLinksMax; ++i) {
        LFS_ASSIGN(const Attr entry, fs.find_link(path));
        if (!S_ISLNK(entry.mode)) return path;
        LFS_ASSIGN(const std::string target, fs.read_link(entry.ino));
        path.resize(target.starts_with('/') ? 0 : path.rfind('/') + 1);
        path += target;
    }
    return Status(Errc::loop);
}

}  // namespace lumeofs::client
