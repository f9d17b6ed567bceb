// SPDX-License-Identifier: Apache-2.0
// AdminClient: the Asker for programs that wait for their answers: `lumeofs` and lumeofs-http.
//
// The leader is found by a question to all metads at once. A metad that does not lead names the
// leader, so one address of a cluster is enough. Only the leader gets the request itself.
// Blocking; owns a loop and a transport. thread-safe.
#pragma once

#include <memory>

#include "common/admin/api.h"
#include "common/auth/token.h"

namespace lumeofs {

class AdminClient {
public:
    static constexpr Nanos kElectionPatience = 4 * kSecond;
    // Ends the refusal of an order that was sent more than once.
    static constexpr const char* kRepeatRemark =
        "; the request was interrupted and repeated, so the first attempt may have succeeded";

    // Without a key in clear. With `is_ticket` that opens the one address, which is a chunkd's.
    explicit AdminClient(std::vector<std::string> metads,
                         const std::optional<auth::Token>& key = {},
                         bool is_ticket = false);
    ~AdminClient();

    std::string volume;  // it is named in each request that is about one

    const std::vector<std::string>& metads() const { return metads_; }
    ApiAnswer ask(const std::string& address, const ApiRequest& request);
    std::vector<ApiAnswer> ask_all(const std::vector<std::string>& addresses,
                                   const ApiRequest& request);
    // Waits for so long while metads answer and none leads. The error `no_leader` names each with
    // its reason. `leader` gets what the leader has said to GET /raft/leader.
    ApiAnswer ask_leader(const ApiRequest& request,
                         Nanos patience = kElectionPatience,
                         Json* leader = nullptr);

private:
    struct Running;
    std::vector<ApiAnswer> send(const std::vector<std::string>& addresses,
                                const ApiRequest& request);
    void fetch_tickets(const std::vector<std::string>& addresses);

    const std::vector<std::string> metads_;
    const std::unique_ptr<Running> running_;
};

}  // namespace lumeofs
