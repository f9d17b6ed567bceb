// SPDX-License-Identifier: Apache-2.0
#include "s3/slow_reply.h"

#include <algorithm>

#include "s3/protocol/xml.h"

namespace lumeofs::s3 {
namespace {

constexpr std::chrono::seconds kStatusDelay{5}, kSpaceInterval{1};

}  // namespace

http::Reply SlowReply::start(std::function<http::Reply()> call) {
    worker_ = std::jthread([this, run = std::move(call)] {
        http::Reply result = run();
        const std::lock_guard lock(mutex_);
        result_ = std::move(result);
        ended_.notify_one();
    });
    do {
        if (ends_within(kStatusDelay)) return std::move(*result_);
    } while (!is_accepted_);
    unsent_ = kXmlDeclaration;
    http::Reply reply(200, "application/xml", "");
    reply.headers["X-Accel-Buffering"] = "no";  // nginx would hold the spaces back
    reply.size = http::Reply::kUnknownSize;
    reply.source = [this](uint64_t, MutableView into) { return read(into); };
    return reply;
}

bool SlowReply::ends_within(std::chrono::seconds limit) {
    std::unique_lock lock(mutex_);
    return ended_.wait_for(lock, limit, [this] { return result_.has_value(); });
}

size_t SlowReply::read(MutableView into) {
    if (unsent_.empty() && !is_sending_result_) {
        is_sending_result_ = ends_within(kSpaceInterval);
        unsent_ = is_sending_result_
                      ? std::string_view(result_->body).substr(kXmlDeclaration.size())
                      : std::string_view(" ");
    }
    const size_t count = unsent_.copy(reinterpret_cast<char*>(into.data()), into.size());
    unsent_.remove_prefix(count);
    return count;
}

}  // namespace lumeofs::s3
