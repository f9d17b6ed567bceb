// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store_limits.h"

#include <algorithm>

namespace lumeofs::chunkd {

store::StoreOptions store_limits(const ChunkdConfig& config) {
    store::StoreOptions options;
    options.wal_max_size = config.wal_max_size;
    options.reserve_percent = static_cast<uint32_t>(config.settings.get(setting::kReservePercent));
    options.garbage_percent = static_cast<uint32_t>(config.settings.get(setting::kGcKeepPercent));
    options.cache_bytes = config.cache_bytes != 0 ? config.cache_bytes : config.read_cache_size;
    options.read_cache_bytes = std::min(options.read_cache_bytes, config.read_cache_size / 2);
    if (config.wal_segment_size != 0) options.wal_segment_size = config.wal_segment_size;
    if (config.home_file_size != 0) options.home_file_size = config.home_file_size;
    if (config.home_step != 0) options.home_step = config.home_step;
    if (config.fill_ahead != UINT64_MAX) options.fill_ahead = config.fill_ahead;
    if (config.reserve_min_bytes != UINT64_MAX) {
        options.reserve_min_bytes = config.reserve_min_bytes;
    }
    return options;
}

}  // namespace lumeofs::chunkd
