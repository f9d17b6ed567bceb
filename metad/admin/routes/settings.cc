// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/settings.h"

#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/leader/cluster_settings.h"
#include "metad/namespace/records/settings.h"

namespace lumeofs::metad {
namespace {

// The value that this metad would start with, or that the group's replicas are to reach.
uint64_t target_of(Here& here, const Records& records, const SettingSpec& spec) {
    if (setting::counts_replicas(spec)) {
        const ReplicaGoal goal =
            replica_goal(records, here.state.cluster(), here.service.settings());
        return spec.key == setting::kDefaultReplicas.key ? goal.usual : goal.least;
    }
    const auto stored = record::Setting::load(records, spec);
    const uint64_t value = stored ? stored->value : here.settings.given.get(spec);
    if (spec.key != setting::kHeartbeatInterval.key) return value;
    return std::min(value, target_of(here, records, setting::kElectionTimeout) / 4);
}

// --- reading -------------------------------------------------------------------------------------

// The account of each daemon that has the key. The leader's is current, the others are surveyed.
std::map<std::string, Json> accounts_of(Office& at, const Facts& facts, const SettingSpec& spec) {
    std::map<std::string, Json> accounts;
    for (const auto& [name, seen] : facts.seen) {
        if (const Json one = seen.status.json["settings"][spec.key]; seen.fresh && !one.is_null())
            accounts[name] = one;
    }
    if (spec.daemon == SettingSpec::metad)
        accounts[metad_name(at.here.self())] = own_settings(at.here)[spec.key];
    return accounts;
}

std::string pending_note(const SettingSpec& spec, uint64_t value, uint64_t target) {
    if (value == target) return "";
    if (spec.effect == SettingSpec::at_start)
        return fmt::format("{} after a restart: lumeofs upgrade --all", target);
    if (target < value) return fmt::format("falling to {}", target);
    return fmt::format("rises to {} when {}",
                       target,
                       spec.key == setting::kDefaultReplicas.key
                           ? "enough chunk servers are online"
                           : "every chunk has that many replicas");
}

Json describe_setting(Office& at, const Facts& facts, const SettingSpec& spec) {
    const std::map<std::string, Json> accounts = accounts_of(at, facts, spec);
    const auto stored = record::Setting::load(at.leader.records(), spec);
    const bool is_set = stored && !stored->is_from_file;
    // A surveyed account may be older than the last change, but its file is not.
    const auto next_of = [&](const Json& account) {
        if (stored) return stored->value;
        return account["file"].is_null() ? spec.fallback : account["file"].number();
    };
    const bool of_metads = spec.daemon == SettingSpec::metad;
    const std::string source = of_metads          ? metad_name(at.here.self())
                               : accounts.empty() ? ""
                                                  : accounts.begin()->first;
    const Json own = source.empty() ? Json() : accounts.at(source);
    const uint64_t target = of_metads ? own["target"].number() : next_of(own);
    const uint64_t value = of_metads ? own["value"].number() : target;

    std::vector<std::string> notes, overridden, different, to_restart;
    if (const std::string note = pending_note(spec, value, target); !note.empty())
        notes.push_back(note);
    const bool is_common = is_set || setting::counts_replicas(spec);
    for (const auto& [name, account] : accounts) {
        // `lumeofs join` writes the defaults, so nobody has chosen those.
        const bool is_chosen =
            !account["file"].is_null() && account["file"].number() != spec.fallback;
        if (is_common && is_chosen && account["file"].number() != target)
            overridden.push_back(fmt::format("{} on {}", account["file"].text(), name));
        if (!is_common && name != source && next_of(account) != target)
            different.push_back(fmt::format("{} on {}", next_of(account), name));
        if (spec.effect == SettingSpec::at_start && value == target && is_set &&
            account["value"].number() != target)
            to_restart.push_back(name);
    }
    if (!to_restart.empty())
        notes.push_back(fmt::format("not yet restarted: {}", fmt::join(to_restart, ", ")));
    if (!overridden.empty())
        notes.push_back(fmt::format("file values without effect: {}", fmt::join(overridden, ", ")));
    if (!different.empty()) notes.push_back(fmt::format("but {}", fmt::join(different, ", ")));

    std::string from = own["file"].is_null() ? "the default" : "the configuration of " + source;
    if (setting::counts_replicas(spec)) {
        from = stored                             ? "the leader's configuration, by config unset"
               : at.leader.settings.grow_replicas ? "the number of chunk servers that have joined"
                                                  : "the cluster's initial configuration";
    }
    Json out = {{"value", value},
                {"from", is_set ? "lumeofs config set" : from},
                {"live", spec.effect == SettingSpec::live},
                {"unit", spec.unit},
                {"target", target},
                {"is_set", is_set},
                {"note", Json::unless_empty(fmt::format("{}", fmt::join(notes, "; ")))}};
    if (of_metads && !own["file"].is_null() && own["file"].number() != target)
        out.set("configured", own["file"]);
    return out;
}

// --- changing ------------------------------------------------------------------------------------

Result<SettingSpec> find_setting(const std::string& key) {
    std::vector<std::string_view> keys;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.key == key) return spec;
        keys.push_back(spec.key);
    }
    return Status(Errc::not_found,
                  fmt::format("'{}' is not a cluster-wide setting. Those are {}; other keys belong "
                              "in each server's configuration file",
                              excerpt(key),
                              fmt::join(keys, ", ")));
}

Result<uint64_t> parse_setting(const SettingSpec& spec, const Json& given) {
    if (given.is_null()) return Status(Errc::inval, "value is required");
    const std::string text = given.text();
    const Result<uint64_t> value = parse_in_unit(text, spec.unit);
    if (value && *value >= spec.low && *value <= spec.high) return *value;
    return Status(Errc::inval,
                  fmt::format("{} must be a whole number{}{} from {} to {}, not '{}'{}",
                              spec.key,
                              spec.unit.empty() ? "" : " of ",
                              spec.unit,
                              spec.low,
                              spec.high,
                              excerpt(text),
                              cause_of(value.status())));
}

// The rules of the files that relate two keys.
Status check_against_others(Office& at, const SettingSpec& spec, uint64_t value) {
    const Records& records = at.leader.records();
    const auto conflict = [&](std::string_view rule, std::string_view other, uint64_t has) {
        return Status(Errc::inval,
                      fmt::format("{0} cannot be {1}: it must be {2} {3}, which is {4}. Change {3} "
                                  "first",
                                  spec.key,
                                  value,
                                  rule,
                                  other,
                                  has));
    };
    if (spec.key == setting::kDefaultReplicas.key) {
        // While a cluster grows by itself, its goal for writes follows the new number.
        const auto stored = record::Setting::load(records, setting::kMinWriteReplicas);
        const uint64_t least =
            stored ? stored->value : at.leader.state.cluster().min_write_replicas;
        if (value < least) return conflict("at least", setting::kMinWriteReplicas.key, least);
    } else if (spec.key == setting::kMinWriteReplicas.key) {
        const uint64_t usual = target_of(at.here, records, setting::kDefaultReplicas);
        if (value > usual) return conflict("at most", setting::kDefaultReplicas.key, usual);
    } else if (spec.key == setting::kElectionTimeout.key) {
        const uint64_t beat = target_of(at.here, records, setting::kHeartbeatInterval);
        if (value < 4 * beat)
            return conflict("at least four times", setting::kHeartbeatInterval.key, beat);
    } else if (spec.key == setting::kHeartbeatInterval.key) {
        const uint64_t timeout = target_of(at.here, records, setting::kElectionTimeout);
        if (4 * value > timeout)
            return conflict("at most a quarter of", setting::kElectionTimeout.key, timeout);
    }
    return {};
}

Status check_against_cluster(const Leader& leader, const SettingSpec& spec, uint64_t value) {
    if (spec.key == setting::kElectionTimeout.key && value < spec.fallback) {
        return Status(Errc::inval,
                      fmt::format("an election_timeout below {} belongs in the configuration "
                                  "files: if it prevented elections, no command could undo it",
                                  spec.fallback));
    }
    const auto chunkds =
        static_cast<uint64_t>(std::ranges::count_if(leader.chunkds.nodes, [&](auto& node) {
            return !leader.is_removed(node.first) && !leader.is_decommissioning(node.first);
        }));
    const ClusterRow now = leader.state.cluster();
    const uint32_t has =
        spec.key == setting::kDefaultReplicas.key ? now.default_replicas : now.min_write_replicas;
    if (!setting::counts_replicas(spec) || value <= chunkds || value <= has) return {};
    return Status(Errc::inval,
                  fmt::format("{} cannot be {}: the cluster has only {}",
                              spec.key,
                              value,
                              count_text(chunkds, "chunk server")));
}

std::string consequence_of(Office& at, const SettingSpec& spec, uint64_t before, uint64_t target) {
    if (!setting::counts_replicas(spec) || before == target) return "";
    const ReplicaGoal goal =
        replica_goal(at.leader.records(), at.leader.state.cluster(), at.leader.settings);
    std::string text;
    if (spec.key == setting::kDefaultReplicas.key) {
        text = target > before ? ". Existing files without a policy get more replicas"
                               : ". Existing files without a policy lose their surplus replicas";
    }
    if (goal.usual == 1) return text + ". One failed disk now loses data";
    if (goal.least == 1) return text + ". A write may be acknowledged with a single replica";
    if (goal.least < goal.usual) return text;
    return text + ". With min_write_replicas equal to default_replicas, writes wait for any repair";
}

// A change that needs no copying is waited for, so that the answer shows it in effect.
void answer_change(
    Office& at, const SettingSpec& spec, uint64_t before, Nanos deadline, const ApiDone& done) {
    const Json own = own_settings(at.here)[spec.key];
    if (setting::counts_replicas(spec) && own["value"].number() != own["target"].number() &&
        at.leader.loop.now() < deadline) {
        at.leader.loop.after(kLookAgain, at.leader.guarded([=, &at] {
            answer_change(at, spec, before, deadline, done);
        }));
        return;
    }
    at.health.report([=, &at](const Report& report) {
        Json out = describe_setting(at, report.facts, spec);
        std::string unit(spec.unit);
        const size_t noun = std::min(unit.find(' '), unit.size());
        if (out["value"].number() == 1 && noun > 0 && unit[noun - 1] == 's')
            unit.erase(noun - 1, 1);
        std::string message = fmt::format(
            "{} is {}{}{}", spec.key, out["value"].text(), unit.empty() ? "" : " ", unit);
        if (!out["is_set"].flag()) message += ", from " + out["from"].text();
        if (!out["note"].is_null()) message += "; " + out["note"].text();
        message += consequence_of(at, spec, before, out["target"].number());
        done({200, out.set("message", message)});
    });
}

}  // namespace

Json own_settings(Here& here) {
    Json out = Json::object();
    if (!here.state.is_bootstrapped()) return out;
    const Records records = here.state.records();
    const ClusterRow cluster = here.state.cluster();
    const LocalSettings& local = here.settings;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::metad) continue;
        const auto stored = record::Setting::load(records, spec);
        const uint64_t target = target_of(here, records, spec);
        uint64_t value = target;
        if (spec.effect == SettingSpec::at_start) value = local.at_start.get(spec);
        if (spec.key == setting::kDefaultReplicas.key) value = cluster.default_replicas;
        if (spec.key == setting::kMinWriteReplicas.key) value = cluster.min_write_replicas;
        out.set(spec.key,
                {{"value", value},
                 {"target", target},
                 {"file", local.given.has(spec) ? Json(local.given.get(spec)) : Json()},
                 {"is_set", stored && !stored->is_from_file}});
    }
    return out;
}

void cluster_config(Office& at, const ApiRequest&, const ApiDone& done) {
    at.health.report([&at, done](const Report& report) {
        Json out;
        for (const SettingSpec& spec : setting::kAll)
            out.set(spec.key, describe_setting(at, report.facts, spec));
        const auto add = [&out](std::string_view key, const Json& value, const std::string& from) {
            if (out[key].is_null())
                out.set(key, {{"value", value}, {"from", from}, {"live", false}});
        };
        for (const std::string& key : at.here.config.keys())
            add(key, at.here.config[key], "the configuration of " + metad_name(at.here.self()));
        add("node_lease_ms",
            at.leader.settings.node_lease / kMillisecond,
            "election_timeout; how long writes wait for a failed chunk server");
        add("client_lease_ms",
            at.leader.settings.client_lease / kMillisecond,
            "election_timeout; how long changes wait for a failed client");
        done({200, out});
    });
}

void change_setting(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const SettingSpec spec, find_setting(request.subject));
    const bool unsets = request.method == "DELETE";
    LFS_OR_ANSWER(const uint64_t value,
                  unsets ? Result<uint64_t>(at.here.settings.given.get(spec))
                         : parse_setting(spec, request.arguments["value"]));
    const uint64_t before = target_of(at.here, at.leader.records(), spec);
    const auto stored = record::Setting::load(at.leader.records(), spec);
    if (unsets && (!stored || stored->is_from_file))
        return answer_change(at, spec, before, 0, done);
    Status valid = check_against_others(at, spec, value);
    if (valid.is_ok() && !unsets) valid = check_against_cluster(at.leader, spec, value);
    if (!valid.is_ok()) return done(api_error(valid));

    const record::Setting changed{spec.key, value, unsets};
    const bool erases = unsets && !setting::counts_replicas(spec);
    at.leader.propose(erases ? changed.erase() : changed.save(), on_success(done, [=, &at] {
                          if (spec.daemon == SettingSpec::chunkd) at.leader.chunkds.call_all();
                          answer_change(at, spec, before, at.leader.loop.now() + kSecond, done);
                      }));
}

}  // namespace lumeofs::metad
