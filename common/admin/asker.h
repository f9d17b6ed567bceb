// SPDX-License-Identifier: Apache-2.0
// Asker: sends questions and orders to daemons. A connection is kept for the next question.
//
// Every question gets an answer: who cannot be reached, or is silent, is the error `unreachable`.
// No answer comes from inside a call, and none after the Asker is gone.
// single-thread: the loop.
#pragma once

#include <map>
#include <memory>

#include "common/admin/api.h"
#include "common/base/lifetime.h"
#include "common/rpc/peer.h"

namespace lumeofs {

class Asker {
public:
    using AllDone = std::function<void(const std::vector<ApiAnswer>&)>;

    Asker(Loop& loop, Transport& transport) : loop_(loop), transport_(transport) {}

    void ask(const std::string& address, const ApiRequest& request, Nanos patience, ApiDone done);
    // All at once; the answers are in the order of the addresses.
    void ask_all(const std::vector<std::string>& addresses,
                 const ApiRequest& request,
                 Nanos patience,
                 AllDone done);
    // Tells whether `address` answers a new connection. A firewall may spare those that exist.
    void probe(const std::string& address, std::function<void(bool)> done);

private:
    struct Line {
        std::shared_ptr<RpcPeer> peer;
        std::vector<std::function<void(const Status&)>> waiting;  // for the connection
    };
    void dial(const std::string& address);
    void send(const std::string& address, const Bytes& body, Nanos patience, const ApiDone& done);

    Loop& loop_;
    Transport& transport_;
    std::map<std::string, Line> lines_;
    Lifetime lifetime_;
};

}  // namespace lumeofs
