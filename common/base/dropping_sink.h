// SPDX-License-Identifier: Apache-2.0
// The base of sinks whose lines another process reads, for log.cc. Waiting for a hung reader would
// stop the event loop that logs. Such a sink waits once for kPatienceMs, then drops lines until the
// reader takes them again, and reports their number.
#pragma once

#include <fmt/format.h>
#include <spdlog/sinks/base_sink.h>

#include <cstdint>
#include <mutex>
#include <string>

namespace lumeofs {

class DroppingSink : public spdlog::sinks::base_sink<std::mutex> {
protected:
    static constexpr int kPatienceMs = 500;

    // False if the reader did not take the whole line.
    virtual bool deliver(const spdlog::details::log_msg& message, bool may_wait) = 0;
    virtual std::string note_on(uint64_t dropped) const = 0;

private:
    void sink_it_(const spdlog::details::log_msg& message) final {
        const bool may_wait = dropped_ == 0;
        if (!may_wait) {
            const std::string note = note_on(dropped_);
            if (deliver({message.time, {}, message.logger_name, spdlog::level::warn, note}, false))
                dropped_ = 0;
        }
        if (dropped_ != 0 || !deliver(message, may_wait)) ++dropped_;
    }

    void flush_() final {}

    uint64_t dropped_ = 0;
};

}  // namespace lumeofs
