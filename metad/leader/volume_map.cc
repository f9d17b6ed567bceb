// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/volume_map.h"

#include "metad/namespace/records/volumes.h"

namespace lumeofs::metad {

VolumeMap VolumeMap::of(const Records& records, uint64_t version) {
    VolumeMap map;
    for (const record::MapVersion& one : record::MapVersion::load_all(records)) {
        if (one.version > version) continue;
        const wire::MapChangeT& change = one.change;
        map.version = one.version;
        if (change.group == 0) {
            map.hosts[NodeId{change.metad}] = change.hosts;
            map.joining.erase(NodeId{change.metad});
            for (uint64_t node : change.wanted) map.joining.insert(NodeId{node});
            continue;
        }
        Volume& volume = map.volumes[change.group];
        volume = {change.group, change.name, change.state, {}, change.settled, one.since};
        for (uint64_t node : change.wanted) volume.wanted.push_back(NodeId{node});
    }
    return map;
}

std::optional<RecordChange> VolumeMap::erase_needless(const Records& records) {
    const std::vector<record::MapVersion> versions = record::MapVersion::load_all(records);
    std::map<std::pair<uint32_t, uint64_t>, const record::MapVersion*> seen;
    for (const record::MapVersion& one : versions) {
        if (one.version + kVersionsKept > versions.back().version) continue;
        const auto [earlier, is_first] =
            seen.try_emplace({one.change.group, one.change.metad}, &one);
        if (!is_first) return earlier->second->erase(records);
    }
    return std::nullopt;
}

const Volume* VolumeMap::find(uint32_t group) const {
    const auto found = volumes.find(group);
    return found == volumes.end() ? nullptr : &found->second;
}

Result<Volume> VolumeMap::named(std::string_view name) const {
    for (const auto& [group, volume] : volumes) {
        if (volume.name == name && !volume.is_deleted()) return volume;
    }
    return Status(
        Errc::not_found,
        fmt::format("there is no volume '{}': `lumeofs volume` lists them", name.substr(0, 100)));
}

std::vector<Volume> VolumeMap::living() const {
    std::vector<Volume> all;
    for (const auto& [group, volume] : volumes) {
        if (!volume.is_deleted()) all.push_back(volume);
    }
    return all;
}

uint64_t ClusterView::standing() const {
    return make_epoch(state.cluster().generation, state.nodes_version()).value;
}

const Records& ClusterView::records() {
    if (const uint64_t now = standing(); std::exchange(read_at_, now) != now) {
        records_ = state.records();
        map_ = VolumeMap::of(records_);
    }
    return records_;
}

const VolumeMap& ClusterView::map() {
    records();
    return map_;
}

std::string ClusterView::address_of(NodeId metad) const {
    for (const auto& member : consensus.status().members) {
        if (member.node == metad) return member.address;
    }
    return "";
}

}  // namespace lumeofs::metad
