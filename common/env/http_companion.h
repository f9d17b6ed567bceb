// SPDX-License-Identifier: Apache-2.0
// HttpCompanion: the lumeofs-http beside a daemon. No HTTP runs in a process that votes or stores.
//
// The daemon opens the port, so that a port in use refuses its start, and hands the sockets on as
// descriptors 3 and up. The companion's standard input is a socket from the daemon: it ends when
// that closes, however the daemon has died. Its first line is the companion's key, or empty. The
// companion sends back the expiry of each certificate that it begins to serve, as a native Nanos.
// A companion that ends is started again after 1, 2, 4 … 30 s.
// single-thread: the loop.
#pragma once

#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/env/loop.h"

namespace lumeofs {

// A listening, non-blocking socket, or -errno. With `may_come_later`, the host need not have the
// address yet.
int listen_on(const std::string& host, uint16_t port, bool may_come_later = false);

struct HttpPort {
    uint16_t number = 0;   // 0: no HTTP
    bool or_next = false;  // nobody chose it: a later one will do if it is taken
};

class HttpCompanion {
public:
    explicit HttpCompanion(Loop& loop) : loop_(loop), timer_(loop) {}
    ~HttpCompanion();

    // Both before start(). The companion is started anew when its key changes.
    std::function<std::string()> key = [] { return std::string(); };
    std::vector<std::string> tls_files;  // certificate and key; none: in clear
    std::string vip;                     // it listens there too, whenever this host has it
    std::vector<std::string> hosts;      // the daemon's IP addresses; none: that of `daemon`

    // `role`: "metad" or "chunkd"; `daemon`: HOST:PORT of its RPC. Listens on that host and on
    // 127.0.0.1. Errc::config says why it cannot.
    Status start(const std::string& role, const std::string& daemon, HttpPort port);

    const std::string& address() const { return address_; }           // "": no HTTP
    const std::string& trouble() const { return trouble_; }           // "": it runs
    Nanos certificate_expiry() const { return certificate_expiry_; }  // wall clock; 0: no HTTPS

private:
    Status listen(const std::string& host, HttpPort port);
    int open_sockets(const std::string& host, uint16_t port);
    void spawn();
    void look();
    void try_again(const std::string& why);

    Loop& loop_;
    Timer timer_;
    std::vector<int> sockets_;
    std::vector<std::string> arguments_;
    std::string address_, trouble_, given_key_;
    int pid_ = 0;
    int life_line_ = -1;
    Nanos started_ = 0;
    Nanos certificate_expiry_ = 0;
    Nanos pause_ = kSecond;
};

}  // namespace lumeofs
