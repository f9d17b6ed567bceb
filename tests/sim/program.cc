// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/program.h"

namespace lumeofs::sim {

uint64_t excused_late_errors(const Cluster& cluster, const client::ClientStatus& status) {
    const bool has_reason =
        status.sessions_lost > 0 || (cluster.excuses & (kWentOn | kNoRoom)) != 0;
    return has_reason ? status.late_errors : 0;
}

Program::Program(Cluster& cluster, size_t client, Prng random)
    : cluster_(cluster),
      client_(client),
      loop_(*cluster.client(client).loop),
      vfs_(*cluster.client(client).vfs),
      random_(random) {
    soon(kSecond, [this] { begin(); });
}

void Program::begin() {
    if (finishing_ && !has_more_to_do()) return void(doing = nullptr);
    losses_ = losses();
    round();
}

uint64_t Program::losses() const {
    const client::ClientStatus status = vfs_.status();
    return status.sessions_lost + excused_late_errors(cluster_, status) +
           ((cluster_.excuses & kWentOn) != 0 ? status.writes_lost : 0);
}

void Program::fail(const std::string& what) {
    if (is_sound()) cluster_.fail(fmt::format("{}: {}", name_, what));
    soon(kSecond, [this] { begin(); });
}

void Program::soon(Nanos most, Task task) {
    loop_.after(static_cast<Nanos>(random_.below(static_cast<uint64_t>(most))), std::move(task));
}

}  // namespace lumeofs::sim
