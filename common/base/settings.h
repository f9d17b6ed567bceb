// SPDX-License-Identifier: Apache-2.0
// The configuration keys that `lumeofs config set` can change for the whole cluster. The daemons
// read their files by the same rows, so both accept the same values. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "common/base/assert.h"
#include "common/base/limits.h"

namespace lumeofs {

struct SettingSpec {
    enum Daemon : uint8_t { metad, chunkd };
    enum Effect : uint8_t { live, at_start };

    std::string_view key;  // stored in the Raft log
    Daemon daemon;
    Effect effect;
    uint64_t fallback, low, high;
    std::string_view unit;  // as JsonConfig::number() takes it
};

// Values of some settings, in the unit of each. The others have their defaults.
class SettingValues {
public:
    void set(const SettingSpec& spec, uint64_t value) { values_[spec.key] = value; }
    bool has(const SettingSpec& spec) const { return values_.contains(spec.key); }

    uint64_t get(const SettingSpec& spec) const {
        const auto found = values_.find(spec.key);
        return found == values_.end() ? spec.fallback : found->second;
    }
    // Requires: the unit is days or milliseconds.
    Nanos duration(const SettingSpec& spec) const {
        LFS_ASSERT(spec.unit == "days" || spec.unit == "milliseconds");
        return static_cast<Nanos>(get(spec)) * (spec.unit == "days" ? kDay : kMillisecond);
    }
    SettingValues overridden_by(SettingValues others) const {
        others.values_.insert(values_.begin(), values_.end());
        return others;
    }

private:
    std::map<std::string_view, uint64_t> values_;
};

namespace setting {

using Spec = SettingSpec;
inline constexpr Spec kDefaultReplicas{
    "default_replicas", Spec::metad, Spec::live, 3, 1, kMaxReplicas, ""};
inline constexpr Spec kMinWriteReplicas{
    "min_write_replicas", Spec::metad, Spec::live, 2, 1, kMaxReplicas, ""};
inline constexpr Spec kNodeTimeout{
    "node_timeout", Spec::metad, Spec::live, 30'000, 5'000, 86'400'000, "milliseconds"};
inline constexpr Spec kRecoveryRate{
    "recovery_rate_mbps", Spec::metad, Spec::live, 200, 0, 1'000'000, "megabytes per second"};
inline constexpr Spec kTrashDays{"trash_days", Spec::metad, Spec::live, 0, 0, 3'650, "days"};
inline constexpr Spec kElectionTimeout{
    "election_timeout", Spec::metad, Spec::at_start, 1'000, 200, 6'000, "milliseconds"};
inline constexpr Spec kHeartbeatInterval{
    "heartbeat_interval", Spec::metad, Spec::at_start, 150, 20, 1'000, "milliseconds"};
inline constexpr Spec kRaftLogMaxSize{
    "raft_log_max_size", Spec::metad, Spec::at_start, 1 << 28, 1 << 20, uint64_t{1} << 40, "bytes"};
inline constexpr Spec kReservePercent{
    "reserve_percent", Spec::chunkd, Spec::live, 5, 0, 50, "percent"};
inline constexpr Spec kGcKeepPercent{
    "gc_keep_percent", Spec::chunkd, Spec::live, 10, 0, 50, "percent"};
inline constexpr Spec kScrubRate{
    "scrub_rate_mbps", Spec::chunkd, Spec::live, 10, 0, 1'000, "megabytes per second"};

inline constexpr Spec kAll[] = {kDefaultReplicas,
                                kMinWriteReplicas,
                                kNodeTimeout,
                                kRecoveryRate,
                                kTrashDays,
                                kElectionTimeout,
                                kHeartbeatInterval,
                                kRaftLogMaxSize,
                                kReservePercent,
                                kGcKeepPercent,
                                kScrubRate};

// The files give these only to a new cluster; afterwards they are part of its state.
constexpr bool counts_replicas(const Spec& spec) {
    return spec.key == kDefaultReplicas.key || spec.key == kMinWriteReplicas.key;
}

}  // namespace setting
}  // namespace lumeofs
