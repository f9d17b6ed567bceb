// SPDX-License-Identifier: Apache-2.0
// Files: /api/v1/files/PATH, through the client library as any mount does it, with the rights of
// the daemon's user. Memory is bounded: eight transfers, a piece each, and one client for all,
// which lives for up to two seconds, and then while somebody uses it.
//
// An upload is written to an unnamed file, synced and linked: it is there whole, or not at all.
// A small one takes a single commit.
// thread-safe.
#pragma once

#include <mutex>
#include <thread>

#include "client/remote/remote_fs.h"
#include "http/forward.h"

namespace lumeofs::http {

class Files {
public:
    Files(std::string metad, Forward& forward) : metad_(std::move(metad)), forward_(forward) {}

    std::unique_ptr<Exchange> exchange(const ApiRequest& request,
                                       const std::string& uri,
                                       const Header& header);

    struct Use {  // of the client, by one transfer
        std::shared_ptr<void> place;
        std::shared_ptr<client::RemoteFs> fs;
    };
    Result<Use> use(const std::string& volume);  // Errc::again: too many transfers

private:
    static constexpr int kTransfersAtOnce = 8;

    void release_kept(const std::stop_token& stop);

    const std::string metad_;
    Forward& forward_;
    std::counting_semaphore<> places_{kTransfersAtOnce};
    std::mutex mutex_;                                           // guards fs_ and kept_
    std::map<std::string, std::weak_ptr<client::RemoteFs>> fs_;  // by volume
    std::vector<std::shared_ptr<client::RemoteFs>> kept_;
    std::jthread releaser_{[this](const std::stop_token& stop) { release_kept(stop); }};
};

}  // namespace lumeofs::http
