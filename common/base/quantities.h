// SPDX-License-Identifier: Apache-2.0
// The parsers for sizes, durations and dates that people type; docs/INPUT.md lists the spellings.
// Errors are Errc::inval and name the value and the cause.
//
// Code that applies the Raft log must not call these, because every release has to apply an entry
// in the same way: see rule_values.h. Pure, except that a date may use the local time zone.
#pragma once

#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs {

// In bytes. G and GiB are powers of 1024, and GB is a power of 1000.
Result<uint64_t> parse_size(std::string_view text);
// In bytes per second: a size with an optional "/s", except that G is a power of 1000.
Result<uint64_t> parse_rate(std::string_view text);
// "90s", "1h30m", "1.5 days", "0". It must be a multiple of `resolution`.
Result<Nanos> parse_duration(std::string_view text, Nanos resolution = kSecond);
// Since 1970: "2027-01-31", "2027-01-31 14:02:00.5 +01:00", "@1801400520".
Result<Nanos> parse_date(std::string_view text);
// Tells a date, valid or not, from a duration.
bool looks_like_date(std::string_view text);

// For settings that count in `unit`: a bare number, or a quantity that is a multiple of the unit.
Result<uint64_t> parse_size_in(std::string_view text, uint64_t unit);
Result<uint64_t> parse_duration_in(std::string_view text, Nanos unit);
// The same for a unit that is given by name, such as "percent" or "megabytes per second".
// Any other unit takes only a whole number.
Result<uint64_t> parse_in_unit(std::string_view text, std::string_view unit);

// " (the error's text)", to follow a caller's own message; empty if there is no error.
std::string cause_of(const Status& status);

}  // namespace lumeofs
