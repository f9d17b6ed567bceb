// SPDX-License-Identifier: Apache-2.0
// Reads a daemon's JSON reply and detects missing keys, which Json itself reads as 0. Pure.
#pragma once

#include <fmt/format.h>
#include <algorithm>
#include "common/admin/api.h"

namespace lumeofs::metad {

// A JSON object in a reply. Reading a missing key stores an error in `status`.
class ReplyObject {
public:
    ReplyObject(const Json& json, Status* status) : json_(json), status_(status) {}

    bool has(std::string_view key) const { return !json_[key].is_null(); }
    Json value(std::string_view key) const {
        Json found = json_[key];
        if (found.is_null()) fail(key);
        return found;
    }
    Json value_or_null(std::string_view key) const {
        if (!has(key) && std::ranges::count(json_.keys(), key) == 0) fail(key);
        return json_[key];
    }
    uint64_t number(std::string_view key) const { return value(key).number(); }
    ReplyObject object(std::string_view key) const { return {value(key), status_}; }
    std::vector<ReplyObject> items(std::string_view key = "items") const {
        std::vector<ReplyObject> all;
        for (const Json& item : value(key).items()) all.emplace_back(item, status_);
        return all;
    }

private:
    void fail(std::string_view key) const {
        if (status_->is_ok())
            *status_ = Status(Errc::protocol, fmt::format("the reply lacks the key '{}'", key));
    }

    Json json_;
    Status* status_;
};

template <typename Reply, typename Read>
Result<Reply> parse_reply(const ApiAnswer& answer, const Read& read) {
    if (!answer.is_ok()) return Status(Errc::unavailable, answer.error_text());
    Status status;
    Reply reply;
    read(ReplyObject(answer.json, &status), reply);
    if (!status.is_ok()) return status;
    return reply;
}

}  // namespace lumeofs::metad
