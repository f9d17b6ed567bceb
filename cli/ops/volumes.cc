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

// Moves take long and continue under a new leader, so waiting for them outlasts slow elections.
ApiAnswer ask_while_waiting(Call& call, const ApiRequest& request) {
    return call.admin().ask_leader(request, 30 * kSecond);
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
        now = ask_while_waiting(call, look);
    }
    return now;
}

// `volume` is the last state seen, and `last` the last answer, which may be an error.
ApiAnswer unfinished_creation(const Json& volume, const ApiAnswer& last) {
    std::string why = volume["leader_id"].is_null() ? "it has no leader" : "replicas are missing";
    why += "; its metads: " + replicas_text(volume);
    if (!volume["hindrance"].is_null()) why = volume["hindrance"].text();
    if (!last.is_ok()) why = last.error_text();
    const std::string text =
        format("the volume {} is registered, but not ready: {}", volume["name"].text(), why);
    if (last.error_code() == "no_leader")
        return api_error(503, "no_leader", text, "lumeofs status");
    if (last.is_ok() && !volume["hindrance"].is_null())
        return api_error(409, "conflict", text, "lumeofs volume query");
    return api_error(503, "unavailable", text, "lumeofs status");
}

// Waits until the volume can be mounted. Elections do not end the wait: the cluster resumes an
// interrupted creation, which takes some seconds.
ApiAnswer await_creation(Call& call, const std::string& name, ApiAnswer now) {
    constexpr int kLooks = 400, kFailedLooks = 10;  // a failed one may take several seconds
    const ApiRequest look{"GET", "/volumes/" + name};
    if (now.is_repeat && now.error_code() == "exists") {
        // The first attempt may have registered it.
        const ApiAnswer found = call.ask(look);
        if (found.json["state"].text() == "creating") now = found;
    }
    if (!now.is_ok()) return now;
    Json volume = now.json;
    for (int looks = 0, failed = 0; looks < kLooks && failed < kFailedLooks; ++looks) {
        look_again_later(kSecond / 10);
        now = call.ask(look);
        if (now.status >= 500) {
            ++failed;
            continue;
        }
        if (!now.is_ok()) return now;
        volume = now.json;
        if (volume["state"].text() != "creating" && !volume["leader_id"].is_null()) return now;
    }
    return unfinished_creation(volume, now);
}

std::vector<std::string> wanted_metads(const Json& volume) {
    std::vector<std::string> names;
    for (const Json& one : volume["replicas"].items()) {
        if (one["wanted"].flag()) names.push_back(one["id"].text());
    }
    return names;
}

std::string volume_text(const Json& volume) { return volumes_text({volume}); }

// Until the answer to `listing` names no volume. `summary` then replaces fields of that answer.
int await_moves(Call& call, const ApiRequest& listing, const Json& summary = {}) {
    // A volume looks settled until its move starts, which needs its turn and a host that responds.
    // So each round waits for the volumes that the previous one listed.
    constexpr int kRoundsWithoutProgress = 30;
    std::vector<Json> listed;
    for (int stalled = 0;;) {
        ApiAnswer left = ask_while_waiting(call, listing);
        if (!left.is_ok()) return call.tell(left, message_text);
        const std::vector<Json> before = std::exchange(listed, left.json["volumes"].items());
        for (const Json& name : before) {
            const ApiRequest look{"GET", "/volumes/" + name.text()};
            const ApiAnswer moved = await_volume(call, ask_while_waiting(call, look));
            const bool was_deleted = moved.status == 404;
            if (!moved.is_ok() && !was_deleted) return call.complain(moved);
        }
        stalled = listed.size() == before.size() ? stalled + 1 : 0;
        if (listed.empty() && !summary.is_null()) left.json.merge(summary);
        if (listed.empty()) return call.tell(left, message_text);
        if (stalled == kRoundsWithoutProgress) {
            return call.complain(
                api_error(503,
                          "unavailable",
                          "some volumes are still waiting to move: " + left.json["message"].text(),
                          "lumeofs volume query"));
        }
        if (stalled > 0) look_again_later(kSecond);
    }
}

std::string moves_text(const Json& plan) {
    const std::vector<Json> moves = plan["moves"].items();
    return (moves.empty() ? "" : table_text(moves, "VOLUME=volume FROM=from TO=to")) +
           message_text(plan);
}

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
    const ApiAnswer created = await_creation(call, call["volume"].text(), call.ask(request));
    return call.tell(created, [&call](const Json& made) {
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
    const ApiRequest leave = call.request("DELETE /volume-hosts/*");
    if (!call["wait"].flag()) return call.tell(call.ask(leave), message_text);
    return await_moves(call, leave);
}

int join_volumes(Call& call) {
    const ApiRequest plan = call.request("GET /volume-hosts/*");
    ApiRequest join = call.request("PUT /volume-hosts/*");
    join.arguments.set("even", true);
    const ApiAnswer begun = call.ask(call["plan"].flag() ? plan : join);
    if (!begun.is_ok() || call["plan"].flag() || !call["wait"].flag() ||
        begun.json["volumes"].items().empty())
        return call.tell(begun, moves_text);
    if (!call.as_json()) std::fputs(moves_text(begun.json).c_str(), stderr);
    const Json summary = {{"message", "the moves are complete"}, {"moves", begun.json["moves"]}};
    return await_moves(call, plan, summary);
}

}  // namespace lumeofs::cli
