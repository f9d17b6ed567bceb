// SPDX-License-Identifier: Apache-2.0
#include "chunkd/encryption_wait.h"

#include "common/base/words.h"
#include "common/env/daemon.h"
#include "common/env/service_manager.h"

namespace lumeofs::chunkd {

Result<std::shared_ptr<EncryptionGate>> await_encryption(const ChunkdConfig& config,
                                                         StartupFiles& files) {
    auto gate =
        std::make_shared<EncryptionGate>(chunkd_name(config.node_id),
                                         config.require_encryption,
                                         std::bind_front(&StartupFiles::encryption, &files));
    gate->inspect_host(config.auth.key_file, config.log.file);
    for (std::string told; gate->is_required();) {
        Status refusal;
        for (const std::string& dir : config.data_dirs) {
            const Status allowed = gate->check(dir + "/store");
            if (allowed.is_ok()) return gate;
            if (allowed.code() == Errc::again) refusal = allowed;
        }
        if (refusal.is_ok()) break;  // the start reports what else is wrong
        if (told != refusal.text()) LFS_LOG(error, "waiting: {}", refusal.text());
        told = refusal.text();
        tell_service_manager("waiting: " + told);
        if (!pause_daemon(kSecond)) return Status(Errc::intr, "told to end");
    }
    return gate;
}

}  // namespace lumeofs::chunkd
