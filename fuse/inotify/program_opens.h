// SPDX-License-Identifier: Apache-2.0
// ProgramOpens: keeps the replay of a close apart from an execve(2) of the same file, which would
// fail with ETXTBSY while the replay has it open for writing (V5). single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "client/base/types.h"
#include "common/env/loop.h"

namespace lumeofs::fusefs {

class ProgramOpens {
public:
    explicit ProgramOpens(std::function<bool(client::HandleId)> is_open)
        : is_open_(std::move(is_open)) {}

    void opened(InodeId file, client::HandleId handle, Task reply);
    bool begin_close(InodeId file);  // false: the file is being executed
    void end_close();

private:
    std::function<bool(client::HandleId)> is_open_;
    std::multimap<InodeId, client::HandleId> programs_;  // some have ended
    size_t prune_at_ = 0;
    InodeId closing_;
    std::vector<Task> waiting_;
};

}  // namespace lumeofs::fusefs
