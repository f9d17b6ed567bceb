// SPDX-License-Identifier: Apache-2.0
// Conditional requests (RFC 9110, section 13). Pure.
#pragma once

#include <optional>
#include <string>

#include "http/exchange.h"

namespace lumeofs::http {

struct Validators {
    bool exists = true;
    std::string etag = {};                 // strong, with its quotes; "": none
    std::optional<int64_t> modified = {};  // seconds since 1970
};

// A copy of the headers, since an upload evaluates them again after its body.
class Conditions {
public:
    explicit Conditions(const Header& header);

    enum class Verdict : uint8_t { proceed, not_modified, failed };
    // `is_read`: GET or HEAD. Only for a request that would otherwise succeed.
    Verdict evaluate(const Validators& now, bool is_read) const;
    bool permits_range(const Validators& now) const;

    bool is_empty() const { return match_.empty() && none_match_.empty() && !unmodified_since_; }
    bool forbids_replacing() const { return none_match_ == "*"; }

private:
    std::string match_, none_match_, range_;
    std::optional<int64_t> modified_since_, unmodified_since_;
};

std::string http_date(int64_t seconds);
// Any of the three formats of RFC 9110, 5.6.7.
std::optional<int64_t> parse_http_date(const std::string& text);

}  // namespace lumeofs::http
