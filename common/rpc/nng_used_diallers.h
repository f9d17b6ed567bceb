// SPDX-License-Identifier: Apache-2.0
// UsedDiallers: frees NNG's diallers once none of NNG's threads can still touch them.
//
// A dialler has two operations of its own, the address lookup and the TCP connect. NNG's resolver
// and poller threads complete them. nng_stream_dialer_free() should wait for both, but in NNG 1.9
// to 1.11 it takes an operation that is just being completed for one that never began
// (nni_task_abort in nni_aio_stop), and frees it under that thread.
//
// If a dial delivered its own result, both operations are past that point. After an aborted dial,
// free_all() first makes a round trip through the resolver and the poller. This requires
// nng_aio_abort(), which withdraws the lookup. nng_stream_dialer_close() leaves it running.
//
// Freeing also waits for callbacks on NNG's task threads, so it is not done from a dial's handler.
// single-thread: the loop.
#pragma once

#include <cstddef>
#include <vector>

struct nng_stream_dialer;

namespace lumeofs {

class UsedDiallers {
public:
    UsedDiallers() = default;
    ~UsedDiallers() { free_all(); }
    UsedDiallers(const UsedDiallers&) = delete;
    UsedDiallers& operator=(const UsedDiallers&) = delete;

    // Requires: the dial's callback has run.
    void add(nng_stream_dialer* dialler, bool was_aborted);
    // The round trip blocks the loop, so it is made only once for several aborted dials.
    void free_if_worthwhile();
    // Keeps them for the next call if the process is out of memory or descriptors.
    void free_all();
    size_t size() const { return diallers_.size(); }

private:
    std::vector<nng_stream_dialer*> diallers_;
    bool has_aborted_ = false;
};

}  // namespace lumeofs
