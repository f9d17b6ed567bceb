// SPDX-License-Identifier: Apache-2.0
// FileTime: a time that programs may set (atime, mtime), as it is stored and sent.
//
// ext4's form in 64 bits: 34 for the seconds since 1901-12-13 20:45:52 UTC, 30 for the nanoseconds.
// It reaches to May 2446 and sorts as a number. Times before and after are cut to the range, as
// ext4 does. Pure.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>

#include "common/base/limits.h"

namespace lumeofs {

class FileTime {
public:
    constexpr FileTime() = default;  // the earliest
    explicit constexpr FileTime(uint64_t bits) : bits_(bits) {}
    // Since 1970.
    static constexpr FileTime of(int64_t seconds, uint32_t nanoseconds) {
        if (seconds < kFirst) return FileTime();
        if (seconds > kLast) return FileTime(UINT64_MAX >> kNanosBits << kNanosBits);
        return FileTime(static_cast<uint64_t>(seconds - kFirst) << kNanosBits | nanoseconds);
    }
    static constexpr FileTime of(Nanos time) {
        const int64_t rest = time % kSecond;  // before 1970 the nanoseconds still count upwards
        const int64_t up = rest < 0 ? rest + kSecond : rest;
        return of((time - up) / kSecond, static_cast<uint32_t>(up));
    }

    constexpr uint64_t bits() const { return bits_; }
    constexpr int64_t seconds() const { return static_cast<int64_t>(bits_ >> kNanosBits) + kFirst; }
    // A peer's value may be no time at all.
    constexpr uint32_t nanoseconds() const {
        return static_cast<uint32_t>(
            std::min<uint64_t>(bits_ & ((uint64_t{1} << kNanosBits) - 1), kSecond - 1));
    }
    // Since 1970; the clocks of the cluster stop at kLatestTime, long before this one.
    constexpr Nanos ns() const {
        return std::min(seconds(), INT64_MAX / kSecond - 1) * kSecond + nanoseconds();
    }
    auto operator<=>(const FileTime&) const = default;

private:
    static constexpr int kNanosBits = 30;
    static constexpr int64_t kFirst = -(int64_t{1} << 31);
    static constexpr int64_t kLast = kFirst + (int64_t{1} << 34) - 1;

    uint64_t bits_ = 0;
};

// A read has moved the atime from `seen` on, and others hear of it later.
struct AtimeMove {
    FileTime seen, atime;

    // Other reads may have moved it meanwhile. A program that has set it has changed the ctime.
    bool counts(FileTime found, int64_t ctime_ns) const {
        return found == seen || (seen < found && found < atime && FileTime::of(ctime_ns) < atime);
    }
};

}  // namespace lumeofs
