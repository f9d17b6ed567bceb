// SPDX-License-Identifier: Apache-2.0
// Forward: questions and orders go to the daemon over RPC, as those of `lumeofs` do. If a metad
// says that it does not lead, the leader is asked in its place: `curl -X POST` follows no
// redirection, and would do nothing. With ?redirect=1 the answer is 307 instead.
// thread-safe.
#pragma once

#include <atomic>

#include "common/admin/admin_client.h"
#include "http/exchange.h"

namespace lumeofs::http {

class Forward {
public:
    Forward(const std::string& daemon, const std::optional<auth::Token>& own_key, bool is_chunkd)
        : key(own_key), admin_({daemon}, key, is_chunkd) {}

    const std::optional<auth::Token> key;  // none: the daemon has no keys
    std::atomic<bool> is_sealed = false;   // this daemon serves HTTPS, so others presumably do
    // The "role" and the "name" of a visitor's token.
    ApiAnswer check(const std::string& token, const std::string& address);

    // Reads the arguments of the body, then asks. An anonymous visitor gets open_part().
    std::unique_ptr<Exchange> exchange(ApiRequest request,
                                       std::string uri,
                                       const Header& header,
                                       bool is_anonymous);
    Reply ask(const ApiRequest& request, const std::string& uri, bool is_anonymous);

private:
    static constexpr int kQuestionsAtOnce = 64;

    AdminClient admin_;
    std::counting_semaphore<> places_{kQuestionsAtOnce};
};

}  // namespace lumeofs::http
