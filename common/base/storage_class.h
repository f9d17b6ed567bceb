// SPDX-License-Identifier: Apache-2.0
// StorageClass: the name of a kind of disk, such as `ssd`, packed into 63 bits.
//
// Messages and tables carry the number, so no registry of names exists. It is the name read as a
// number in base 38, with the digits 1 to 37 for "-", 0-9 and a-z. 0 means any disk. Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace lumeofs {

struct StorageClass {
    static constexpr size_t kLengthMax = 12;
    static constexpr std::string_view kDigits = "?-0123456789abcdefghijklmnopqrstuvwxyz";

    uint64_t value = 0;

    static constexpr StorageClass of(std::string_view valid_name) {
        StorageClass packed;
        for (const char letter : valid_name)
            packed.value = packed.value * kDigits.size() + kDigits.find(letter);
        return packed;
    }
    std::string text() const;  // empty for 0
    explicit operator bool() const { return value != 0; }
    auto operator<=>(const StorageClass&) const = default;
};

inline constexpr StorageClass kSsd = StorageClass::of("ssd");
inline constexpr StorageClass kHdd = StorageClass::of("hdd");

// Errc::inval says what is expected.
Result<StorageClass> parse_storage_class(std::string_view name);

}  // namespace lumeofs
