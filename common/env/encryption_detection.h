// SPDX-License-Identifier: Apache-2.0
// Tells whether the kernel encrypts what is written below a directory. It writes nothing, and needs
// no privilege. Blocking; thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace lumeofs {

struct Encryption {
    // declared: the directory, or one above it on its file system, has a file named ENCRYPTED.
    // locked: fscrypt, without its key.
    enum class Kind : uint8_t { none, dm_crypt, fscrypt, declared, locked };

    Kind kind = Kind::none;
    std::string plain_device = {};  // such as "/dev/sdd1"; empty if it is not known

    bool is_usable() const { return kind != Kind::none && kind != Kind::locked; }
    std::string_view name() const;  // as in JSON; empty for locked
};

// A directory that does not exist is judged by the one in which it would be created.
Result<Encryption> detect_encryption(const std::string& dir);
// dm_crypt if every way from these devices (block_devices.h) to a disk leads through dm-crypt.
Encryption encryption_of_devices(const std::vector<std::string>& devices);

// The swap areas in `swaps`, which has the format of /proc/swaps, that are not encrypted.
std::vector<std::string> plain_swap(const std::string& swaps = "/proc/swaps",
                                    const std::string& sysfs = "/sys");

}  // namespace lumeofs
