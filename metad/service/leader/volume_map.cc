// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/volume_map.h"

#include "common/wire/codec.h"

namespace lumeofs::metad {

std::optional<wire::MapChangeT> VolumeMap::change_in(const DirectiveRow& row) {
    if (row.kind != wire::DirectiveKind::map) return std::nullopt;
    const auto change = wire::decode<wire::MapChange>(Bytes(row.word.begin(), row.word.end()));
    return change && change->group <= kLastGroup ? std::optional(*change) : std::nullopt;
}

VolumeMap VolumeMap::of(const std::vector<DirectiveRow>& directives, uint64_t version) {
    VolumeMap map;
    for (const DirectiveRow& row : directives) {
        const auto change = row.node.value <= version ? change_in(row) : std::nullopt;
        if (!change) continue;
        map.version = row.node.value;
        if (change->group == 0) {
            map.hosts[NodeId{change->metad}] = change->hosts;
            continue;
        }
        Volume& volume = map.volumes[change->group];
        volume = {change->group, change->name, change->state, {}, change->settled, row.since};
        for (uint64_t node : change->wanted) volume.wanted.push_back(NodeId{node});
    }
    return map;
}

const DirectiveRow* VolumeMap::needless(const std::vector<DirectiveRow>& directives) {
    const uint64_t newest = of(directives).version;
    std::map<std::pair<uint32_t, uint64_t>, const DirectiveRow*> seen;
    for (const DirectiveRow& row : directives) {
        const auto change =
            row.node.value + kVersionsKept <= newest ? change_in(row) : std::nullopt;
        if (!change) continue;
        const auto [earlier, is_first] = seen.try_emplace({change->group, change->metad}, &row);
        if (!is_first) return earlier->second;
    }
    return nullptr;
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

const std::vector<DirectiveRow>& ClusterView::directives() {
    if (const uint64_t now = standing(); std::exchange(read_at_, now) != now) {
        directives_ = state.directives();
        map_ = VolumeMap::of(directives_);
    }
    return directives_;
}

const VolumeMap& ClusterView::map() {
    directives();
    return map_;
}

std::string ClusterView::address_of(NodeId metad) const {
    for (const auto& member : consensus.status().members) {
        if (member.node == metad) return member.address;
    }
    return "";
}

}  // namespace lumeofs::metad
