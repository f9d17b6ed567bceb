// SPDX-License-Identifier: Apache-2.0
// Settings: all that a connection takes from its arguments and from the process. They are taken
// once, on the thread that connects: a later setuid(2), umask(2) or chdir(2) changes nothing.
// Blocking; thread-safe.
#pragma once

#include "client/base/types.h"

namespace lumeofs::sdk {

struct Settings {
    client::ClientOptions client;
    client::Caller caller;
    Nanos connect_timeout = 30 * kSecond;  // 0 = for ever
};

// Errc::inval: the source or an option. Errc::acces: the key file.
Result<Settings> settings_of(const char* source, const char* key_file, const char* options);

}  // namespace lumeofs::sdk
