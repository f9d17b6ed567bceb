// SPDX-License-Identifier: Apache-2.0
// Volumes, and the metads that have them.
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/words.h"

namespace lumeofs::cli {
namespace {

// "master-1* master-2 master-4(Pulling)"
std::string replicas_text(const Json& volume) {
    std::string text;
    for (const Json& one : volume["replicas"].items()) {
        const std::string name = one["id"].text(), state = one["state"].text();
        text += format("{}{}{}{}",
                       text.empty() ? "" : " ",
                       name,
                       name == volume["leader_id"].text() ? "*" : "",
                       state == "Serving" || state.empty() ? "" : "(" + state + ")");
    }
    return text;
}

std::string volumes_text(const std::vector<Json>& volumes) {
    std::vector<Json> rows;
    for (Json one : volumes) rows.push_back(one.set("where", replicas_text(one)));
    return table_text(rows,
                      "NAME=name GROUP=group STATE=state FILES=files SIZE=size_bytes "
                      "CLIENTS=clients METADS=where");
}

// Until the volume is where the map wants it, or nobody leads it for long.
ApiAnswer await_volume(Call& call, ApiAnswer now) {
    constexpr int kLooksWithoutLeader = 100;
    const ApiRequest look{"GET", "/volumes/" + now.json["name"].text()};
    for (int unled = 0; now.is_ok() && !now.json["settled"].flag();) {
        unled = now.json["leader_id"].is_null() ? unled + 1 : 0;
        if (unled > kLooksWithoutLeader)
            return api_error(503, "unavailable", "the volume has no leader", "lumeofs status");
        if (const Json why = now.json["hindrance"]; !why.is_null())
            return api_error(409, "conflict", why.text(), "lumeofs volume query");
        look_again_later(kSecond / 10);
        now = call.ask(look);
    }
    return now;
}

// The cluster retries a creation that a failure has interrupted, which takes some seconds.
ApiAnswer await_creation(Call& call, ApiAnswer now) {
    constexpr int kLooks = 300;
    const ApiRequest look{"GET", "/volumes/" + now.json["name"].text()};
    for (int i = 0; now.is_ok() && now.json["state"].text() == "creating"; ++i) {
        if (i == kLooks) return await_volume(call, now);
        look_again_later(kSecond / 10);
        now = call.ask(look);
    }
    return now;
}

std::vector<std::string> wanted_metads(const Json& volume) {
    std::vector<std::string> names;
    for (const Json& one : volume["replicas"].items()) {
        if (one["wanted"].flag()) names.push_back(one["id"].text());
    }
    return names;
}

std::string volume_text(const Json& volume) { return volumes_text({volume}); }

}  // namespace

int list_volumes(Call& call) {
    return call.tell("GET /volumes version", [](const Json& map) {
        return volumes_text(map["items"].items()) +
               format("volume map version {}; * marks the leader\n", map["version"].text());
    });
}

int list_map_changes(Call& call) {
    return call.tell("GET /volume-changes limit", [](const Json& all) {
        return table_text(all["items"], "VERSION=version WHEN=at WHO=who WHAT=what");
    });
}

int create_volume(Call& call) {
    ApiRequest request = call.request("POST /volumes on");
    request.arguments.set("name", call["volume"]);
    return call.tell(await_creation(call, call.ask(request)), [&call](const Json& made) {
        const std::string& metad = call.admin().metads()[0];
        return volume_text(made) +
               format("mount it: mount -t fuse.lumeofs {}:@{} DIR\n",
                      lumeofs::port_of(metad) == "9100" ? host_of(metad) : metad,
                      made["name"].text());
    });
}

int rename_volume(Call& call) {
    ApiRequest request = call.request("POST /volumes/*/rename");
    request.arguments.set("to", call["new_name"]);
    return call.tell(call.ask(request), volume_text);
}

int delete_volume(Call& call) { return call.tell("DELETE /volumes/* files lost", message_text); }

int move_volume(Call& call) {
    const ApiAnswer begun = call.ask("POST /volumes/*/move to");
    const ApiAnswer last = call["wait"].flag() ? await_volume(call, begun) : begun;
    if (last.is_ok() && wanted_metads(last.json) != wanted_metads(begun.json))
        return call.complain(api_error(409,
                                       "conflict",
                                       "a later command moved the volume elsewhere",
                                       "lumeofs volume history"));
    return call.tell(last, volume_text);
}

int leave_volumes(Call& call) {
    // A volume looks settled until it is given a new host, which needs one that responds.
    constexpr int kRounds = 30;
    for (int round = 0;; ++round) {
        const ApiAnswer left = call.ask("DELETE /volume-hosts/*");
        const std::vector<Json> names = left.json["volumes"].items();
        if (!left.is_ok() || !call["wait"].flag() || names.empty() || round == kRounds)
            return call.tell(left, message_text);
        if (round > 0) look_again_later(kSecond);
        for (const Json& name : names) {
            const ApiAnswer moved =
                await_volume(call, call.ask(ApiRequest{"GET", "/volumes/" + name.text()}));
            if (!moved.is_ok()) return call.complain(moved);
        }
    }
}

int join_volumes(Call& call) { return call.tell("PUT /volume-hosts/*", message_text); }

}  // namespace lumeofs::cli
