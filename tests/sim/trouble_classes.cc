// SPDX-License-Identifier: Apache-2.0
// The kinds of trouble with storage classes: changing policies, and flash that is full or lost.
#include "common/base/words.h"
#include "tests/sim/trouble.h"

namespace lumeofs::sim {
namespace {

std::string disks_route(const Process& process, const char* verb) {
    return "/nodes/" + chunkd_name(NodeId{process.id}) + "/disks/" + verb;
}

}  // namespace

Process& Trouble::chunkd_with_flash() {
    return cluster_.chunkd(random_.below(std::max<size_t>(cluster_.shape().with_flash, 1)));
}

void Trouble::classes() {
    constexpr const char* kPolicies[] = {"replica:3@ssd",
                                         "replica:3@hdd",
                                         "replica:3@ssd,cold=2s,replica:3@hdd",
                                         "replica:3@ssd,cold=1s,ec:2+1@hdd",
                                         "ec:2+1@ssd,cold=0"};
    if (!std::exchange(cluster_.codes, true))  // the chunkds have yet to report their disks
        return later(kSecond / 4, [this] { classes(); });
    ask({"PUT",
         "/policy",
         {{"path", "/"}, {"policy", kPolicies[random_.below(std::size(kPolicies))]}}});
    if (random_.chance(1, 4)) {
        const Json arguments = {{"path", "/flash"},
                                {"class", random_.chance(1, 2) ? "hdd" : "auto"}};
        ask({"POST", disks_route(chunkd_with_flash(), "class"), arguments});
    }
    later(static_cast<Nanos>(random_.between(1, 4)) * kSecond, [this] { classes(); });
}

// The hard disks have room, so no program may notice.
void Trouble::flash_full() {
    const bool hits_all = random_.chance(1, 2);
    const Nanos time = some_seconds();
    for (size_t i = 0; i < cluster_.shape().with_flash; ++i) {
        if (!hits_all && random_.chance(1, 2)) continue;
        DiskModel& flash = cluster_.chunkd(i).disk->model("/flash");
        flash.capacity = 1;
        later(time, [&flash] { flash.capacity = 0; });
    }
}

void Trouble::lose_flash() { empty(chunkd_with_flash(), "/flash"); }

// Without failures, no chunk may ever have a replica less. See begin().
void Trouble::often_calm() { cluster_.copies_must_stay = seed_ % 4 == 0; }

void Trouble::look_after_flash() {
    for (size_t i = 0; i < cluster_.shape().with_flash; ++i) {
        Process& process = cluster_.chunkd(i);
        if (healing_) process.disk->model("/flash").capacity = 0;
        if (process.loop == nullptr || !process.up || process.power_lost ||
            !process.chunkd->store())
            continue;
        const store::DiskInfo flash = process.chunkd->store()->disks().back();
        if (flash.state != store::DiskState::ok) {
            ignore(process.disk->make_dirs("/flash"), "the next round tries again");
            ask({"POST", disks_route(process, "replace"), {{"path", "/flash"}, {"anyway", true}}});
        } else if (healing_ && flash.storage_class != kSsd) {
            ask({"POST", disks_route(process, "class"), {{"path", "/flash"}, {"class", "auto"}}});
        }
    }
}

}  // namespace lumeofs::sim
