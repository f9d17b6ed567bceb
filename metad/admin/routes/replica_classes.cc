// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/replica_classes.h"

#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

// 0 if its disks differ.
StorageClass only_class(const LiveNode& node) {
    std::set<uint64_t> classes;
    for (const wire::DiskInfoT& disk : node.disks) classes.insert(disk.storage_class);
    return {classes.size() == 1 ? *classes.begin() : 0};
}

}  // namespace

void answer_with_classes(Office& at,
                         const Json& file,
                         const std::vector<ChunkId>& stored,
                         const ApiDone& done) {
    std::map<std::string, StorageClass> uniform;  // by node
    std::vector<std::string> addresses;
    for (const Json& chunk : file["chunks"].items()) {
        for (const Json& replica : chunk["replicas"].items()) {
            const std::string name = replica["node_id"].text();
            const NodeId id = parse_node_name(name);
            const LiveNode* node = at.leader.chunkds.nodes.find(id);
            if (uniform.contains(name)) continue;
            uniform[name] = node ? only_class(*node) : StorageClass();
            if (!uniform[name] && at.leader.chunkds.nodes.usable(id))
                addresses.push_back(at.leader.state.node(id).value_or(NodeRow()).address);
        }
    }
    const auto answered = [=](const std::vector<ApiAnswer>& answers) {
        std::map<std::string, Json> reported;
        for (const ApiAnswer& one : answers) reported[one.json["id"].text()] = one.json["classes"];
        std::vector<Json> chunks = file["chunks"].items();
        for (size_t i = 0; i < chunks.size(); ++i) {
            std::vector<Json> replicas = chunks[i]["replicas"].items();
            for (Json& replica : replicas) {
                const std::string name = replica["node_id"].text();
                const StorageClass known = uniform.at(name);
                replica.set("class",
                            known ? Json(known.text()) : reported[name][stored[i].to_string()]);
            }
            chunks[i].set("replicas", replicas);
        }
        done({200, Json(file).set("chunks", chunks)});
    };
    if (addresses.empty()) return answered({});
    std::vector<Json> ids;
    ids.reserve(stored.size());
    for (const ChunkId id : stored) ids.emplace_back(id.to_string());
    at.here.asker.ask_all(addresses,
                          {"GET", "/login/classes", {{"chunks", ids}}},
                          kSecond,
                          at.leader.guarded(answered));
}

}  // namespace lumeofs::metad
