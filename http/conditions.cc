// SPDX-License-Identifier: Apache-2.0
#include "http/conditions.h"

#include <absl/time/time.h>

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs::http {
namespace {

constexpr const char* kHttpDate = "%a, %d %b %Y %H:%M:%S GMT";

// `list` is "*" or entity tags, which may contain commas. It ends at the first malformed one.
bool lists_etag(std::string_view list, const Validators& now, bool weak_counts) {
    if (!now.exists) return false;
    if (list == "*") return true;
    for (;;) {
        list.remove_prefix(std::min(list.size(), list.find_first_not_of(" \t,")));
        const bool is_weak = list.starts_with("W/");
        list.remove_prefix(is_weak ? 2 : 0);
        const size_t end = list.find('"', 1);
        if (!list.starts_with('"') || end == std::string_view::npos) return false;
        if (list.substr(0, end + 1) == now.etag && (weak_counts || !is_weak)) return true;
        list.remove_prefix(end + 1);
    }
}

}  // namespace

Conditions::Conditions(const Header& header)
    : match_(trim(header("If-Match"))),
      none_match_(trim(header("If-None-Match"))),
      range_(trim(header("If-Range"))),
      modified_since_(parse_http_date(header("If-Modified-Since"))),
      unmodified_since_(parse_http_date(header("If-Unmodified-Since"))) {}

// In the order of section 13.2.2.
Conditions::Verdict Conditions::evaluate(const Validators& now, bool is_read) const {
    if (!match_.empty()) {
        if (!lists_etag(match_, now, false)) return Verdict::failed;
    } else if (unmodified_since_ && now.modified && *now.modified > *unmodified_since_) {
        return Verdict::failed;
    }
    if (!none_match_.empty()) {
        if (!lists_etag(none_match_, now, true)) return Verdict::proceed;
        return is_read ? Verdict::not_modified : Verdict::failed;
    }
    const bool is_old = modified_since_ && now.modified && *now.modified <= *modified_since_;
    return is_read && is_old ? Verdict::not_modified : Verdict::proceed;
}

// A date is no strong validator here: a file can change twice in a second.
bool Conditions::permits_range(const Validators& now) const {
    return range_.empty() || range_ == now.etag;
}

std::string http_date(int64_t seconds) {
    return absl::FormatTime(kHttpDate, absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
}

std::optional<int64_t> parse_http_date(const std::string& text) {
    for (const char* layout : {kHttpDate, "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"}) {
        absl::Time time;
        if (!absl::ParseTime(layout, text, &time, nullptr)) continue;
        // Abseil accepts the names of these two in any layout.
        if (time != absl::InfinitePast() && time != absl::InfiniteFuture())
            return absl::ToUnixSeconds(time);
    }
    return std::nullopt;
}

}  // namespace lumeofs::http
