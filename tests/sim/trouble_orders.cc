// SPDX-License-Identifier: Apache-2.0
// Administrators: one who gives orders at random, and one who does what `status` asks for. Both go
// through the table of routes, as the command line does.
#include "common/admin/router.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/consensus/driver.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/sim/trouble.h"

namespace lumeofs::sim {

void Trouble::ask(const ApiRequest& request) {
    Process* leader = leading();
    if (leader == nullptr) return;
    leader->loop->post([leader, request] {
        leader->metad->admin().answer(request, [request](const ApiAnswer& answer) {
            LFS_LOG(debug, "{} {}: {}", request.method, request.path, answer.json.compact());
        });
    });
}

// No order that is obeyed may lose anything, whatever else goes on.
void Trouble::orders() {
    Process& hit = chunkd();
    const std::string node = "/nodes/" + chunkd_name(NodeId{hit.id});
    const ApiRequest all[] = {
        {"POST", node + "/maintenance"},
        {"DELETE", node + "/maintenance"},
        {"DELETE", node + "/maintenance"},
        {"POST", node + "/decommission"},
        {"POST", node + "/decommission"},
        {"DELETE", node + "/decommission"},
        {"DELETE", node},
        {"POST", "/rebalance/start"},
        {"POST", "/recovery/start"},
        {"POST", "/gc/run", {{"now", true}}},
        {"POST", "/optimize"},
        {"POST", "/raft/transfer-leadership"},
        {"GET", "/cluster/status"},
        {"GET", "/chunks"},
    };
    const ApiRequest& request = all[random_.below(std::size(all))];
    if (request.path == node) hit.excuses |= kRefuses;  // a chunkd that is removed ends
    ask(request);
    later(static_cast<Nanos>(random_.below(3 * kSecond)), [this] { orders(); });
}

void Trouble::only_moves() {
    cluster_.copies_must_stay = true;
    orders();
}

// Every chunk is coded as soon as nobody writes its file, so most writes meet a seal or shards.
void Trouble::coding() {
    cluster_.codes = true;
    const uint64_t width = random_.between(3, cluster_.chunkds());
    const uint64_t k = random_.between(2, width - 1);
    const std::string policy = fmt::format("ec:{}+{},cold=0", k, width - k);
    if (Process& mount = client(); mount.loop != nullptr && mount.started) {
        mount.loop->post([&mount, policy] {
            mount.vfs->setxattr(
                {}, kRootInode, "lumeofs.policy", as_view(policy), 0, [](const Status& status) {
                    LFS_LOG(debug, "a policy was set: {}", status.to_string());
                });
        });
    }
    later(10 * kSecond, [this] { coding(); });
}

// No fault meanwhile may lock anybody out (I25).
void Trouble::rotations() {
    ask({"POST", random_.chance(1, 3) ? "/keys/rotate" : "/keys/retire"});
    later(static_cast<Nanos>(random_.below(6 * kSecond)), [this] { rotations(); });
}

// Takes in whoever came back with an empty disk, or is no member. At the end all orders are undone.
void Trouble::operate() {
    Process* leader = leading();
    if (leader == nullptr) return;
    look_after_flash();
    const auto members = leader->metad->raft().status().members;
    for (size_t i = 0; i < kMetads; ++i) {
        const NodeId node{cluster_.metad(i).id};
        const auto member = std::ranges::find(members, node, &ConsensusStatus::Member::node);
        if (member == members.end() || !member->learner) outside_[i] = member == members.end();
        if (outside_[i] && cluster_.has_keys()) {  // it misses rotations, up to its readmission
            Process& outside = cluster_.metad(i);
            if (outside.key_file.front() != leader->key_file.front()) crash(outside, false);
            outside.key_file = leader->key_file;
        }
        if (member == members.end() || member->came_back_empty)
            ask({"POST", "/raft/members/" + metad_name(node) + "/readmit"});
    }
    metad::Leader* book = leader->metad->service().leader();
    if (book == nullptr) return;
    for (const auto& [id, node] : book->chunkds.nodes) {
        const std::string path = "/nodes/" + chunkd_name(id);
        const bool refused = !node.refused.empty() && !book->chunkds.nodes.usable(id);
        if (refused || book->is_removed(id)) ask({"POST", path + "/readmit"});
        if (!healing_) continue;
        if (book->is_in_maintenance(id)) ask({"DELETE", path + "/maintenance"});
        if (book->is_decommissioning(id)) ask({"DELETE", path + "/decommission"});
    }
}

}  // namespace lumeofs::sim
