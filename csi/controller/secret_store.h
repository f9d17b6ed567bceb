// SPDX-License-Identifier: Apache-2.0
// SecretStore: where the controller puts keys, since CSI replies must not carry them.
// All errors are Errc::unavailable, so that a call is repeated once the cause is fixed.
// Blocking; thread-safe for different names.
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"

namespace lumeofs::csi {

class SecretStore {
public:
    virtual ~SecretStore() = default;
    virtual Result<std::string> read(const std::string& name) = 0;
    virtual Status write(const std::string& name, const std::string& key) = 0;
    virtual Status remove(const std::string& name) = 0;  // it need not exist
};

// One file for each key. The process's umask must keep them private.
std::unique_ptr<SecretStore> directory_secrets(const std::string& directory);

}  // namespace lumeofs::csi
