// SPDX-License-Identifier: Apache-2.0
// StaleRetries: lets a call succeed whose file another mount removes just after the lookup.
//
// The kernel looks a name up, and then uses the inode in further requests. If these fail with
// ESTALE it repeats the call, but only once. So the next lookups of that thread open the file that
// they find before they answer. An open file survives its removal, and the call takes effect as if
// it had come first. single-thread: the loop.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/vfs.h"
#include "common/env/loop.h"

namespace lumeofs::fusefs {

class StaleRetries {
public:
    StaleRetries(const Loop& loop, client::Vfs& vfs) : loop_(loop), vfs_(vfs) {}

    void failed(int32_t thread);    // with ESTALE
    void finished(int32_t thread);  // it has opened a file
    void lookup(const client::Caller& caller,
                InodeId parent,
                const std::string& name,
                client::Done<client::Attr> done,
                int attempt = 0);
    void tick();

private:
    struct Retry {
        Nanos until = 0;
        std::vector<client::HandleId> pins;
    };

    void release(Retry& retry);

    const Loop& loop_;
    client::Vfs& vfs_;
    std::map<int32_t, Retry> retries_;  // by thread
};

}  // namespace lumeofs::fusefs
