// SPDX-License-Identifier: Apache-2.0
#include "chunkd/metads_file.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/config/addresses.h"
#include "common/env/transport.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

std::vector<std::string> MetadsFile::with(std::vector<std::string> configured) {
    constexpr uint64_t kBytesMax = 4'096;
    if (path_.empty()) return configured;
    const Result<Bytes> bytes = read_file(fs_, path_, kBytesMax);
    if (bytes) line_ = as_text(*bytes);
    const auto noted = parse_metads_file(line_);
    if (!noted || (!bytes && bytes.code() != Errc::noent)) {
        LFS_LOG(warn, "ignoring {}: {}", path_, (bytes ? noted.status() : bytes.status()).text());
        return configured;
    }
    for (const std::string& address : *noted) {
        if (std::ranges::count(configured, address) == 0) configured.push_back(address);
    }
    return configured;
}

void MetadsFile::learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes) {
    std::string line;
    for (const auto& node : nodes) {
        if (node->role == static_cast<uint8_t>(Role::metad)) line += node->address + ",";
    }
    if (path_.empty() || line.empty()) return;
    line.back() = '\n';
    if (std::exchange(line_, line) == line) return;
    if (const Status written = replace_file(fs_, path_, as_view(line)); !written.is_ok())
        LFS_LOG(warn, "cannot save the list of metads in {}: {}", path_, written.to_string());
}

}  // namespace lumeofs::chunkd
