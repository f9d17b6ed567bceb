// SPDX-License-Identifier: Apache-2.0
// The export rules: listed, changed, and returned to the configuration files.
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/clients.h"

namespace lumeofs::metad {
namespace {

using ExportEdit = std::function<Status(record::ExportTable&)>;

Result<ExportRule> requested_rule(const ApiRequest& request) {
    const Json& given = request.arguments;
    const std::string network = standard_network(given["network"].text());
    if (!Network::parse(network) || network.contains('\0'))
        return Status(
            Errc::inval,
            fmt::format("network must be {}, not '{}'", Network::kExpected, excerpt(network)));
    const auto path = normal_export_path(given["path"].is_null() ? "/" : given["path"].text());
    if (!path) return Status(Errc::inval, fmt::format("path must be {}", kExportPathExpected));
    LFS_ASSIGN(const std::string squash, request.choice("squash", {"none", "root", "all"}));
    // A misspelt flag must not grant write access.
    LFS_TRY(request.choice("ro", {"true", "false", "1", "0"}));
    return ExportRule{
        network, *path, given["ro"].flag(), squash_named(squash), given["volume"].text()};
}

bool have_same_directory(const ExportRule& one, const ExportRule& other) {
    if (!one.directory || !other.directory) return one.path == other.path;
    return one.group == other.group && one.directory == other.directory;
}

// The access that a mount loses when its rule changes, or "". Its key may restrict it already.
std::string export_loss(const ExportRule* was, const ExportRule* next, const wire::ExportT* key) {
    if (!next) return "match no rule";
    if (next->path != "/" && !(was && have_same_directory(*was, *next)))
        return "be confined to " + next->path;
    if ((was && was->read_only) || (key && key->read_only)) return "";
    if (next->read_only) return "become read-only";
    const wire::Squash before = was ? was->squash : wire::Squash::nobody;
    if (next->squash == before || before == wire::Squash::everybody) return "";
    if (next->squash == wire::Squash::everybody) return "have all its users squashed";
    const bool loses_root = next->squash == wire::Squash::root && !(key && key->ids);
    return loses_root ? "lose root access (--squash none keeps it)" : "";
}

// "" if the change needs no confirmation.
std::string risk_of_exports(Leader& leader, const ExportRules& rules, const AllClients& clients) {
    const ExportRules& before = *leader.settings.exports;
    if (rules.empty()) return before.empty() ? "" : "without any rule, every address may mount";
    for (const Json& client : clients.items) {
        const std::string address = client["address"].text(), volume = client["volume"].text();
        const wire::CredentialT* key = leader.state.credential(client["key_id"].number());
        if (address.empty() || (key && Role{key->role} == Role::admin)) continue;
        const ExportRule* was = matching_rule(before, address, volume);
        const ExportRule* next = matching_rule(rules, address, volume);
        if (!was && !before.empty()) continue;
        const std::string loss = export_loss(was, next, key ? key->exported.get() : nullptr);
        if (loss.empty()) continue;
        return fmt::format("the mount {}:{} at {} would {}, and could lose unsynced changes",
                           client["host"].text(),
                           client["mount"].text(),
                           host_of(address),
                           loss);
    }
    if (clients.silent_volumes.empty()) return "";
    return "the mounts of the volume " + clients.silent_volumes[0].text() + " cannot be checked";
}

// Otherwise the hosts that the files restrict could lift their own restrictions.
bool are_files_binding(Office& at) {
    const auto& keys = at.leader.settings.keys;
    return (!keys || keys->optional) && !at.here.service.update_exports().empty() &&
           !record::ExportTable::load(at.leader.records()).by_command;
}

void change_exports(Office& at,
                    const ApiRequest& request,
                    const ExportEdit& edit,
                    const ApiDone& done,
                    bool overrides_files = true) {
    if (overrides_files && are_files_binding(at)) {
        return done(api_error(403,
                              "forbidden",
                              "without authentication, commands cannot override the configuration "
                              "files: edit \"exports\" there"));
    }
    gather_clients(at, [=, &at](const AllClients& clients) {
        record::ExportTable table{record::ExportTable::load(at.leader.records()).version,
                                  at.here.service.update_exports(),
                                  true};
        if (const Status edited = edit(table); !edited.is_ok()) return done(api_error(edited));
        const std::string risk = request.arguments["anyway"].flag()
                                     ? ""
                                     : risk_of_exports(at.leader, table.rules, clients);
        if (!risk.empty())
            return done(api_error(409, "conflict", risk + ". To proceed, add --anyway"));
        const size_t count = table.rules.size();
        at.leader.propose(table.save(), [=, &at](const Status& saved) {
            if (saved.code() == Errc::conflict)
                return change_exports(at, request, edit, done, overrides_files);
            if (saved.code() == Errc::toobig) {
                return done(api_error(
                    Status(Errc::toobig,
                           fmt::format("{} export rules exceed the limit of {} for all rules: use "
                                       "fewer, wider networks",
                                       count,
                                       size_text(record::ExportTable::kBytesMax)))));
            }
            saved.is_ok() ? list_exports(at, request, done) : done(api_error(saved));
        });
    });
}

Json directory_fields(const ExportRule& rule, const Facts& facts, const ExportPlaces& places) {
    if (!needs_pin(rule)) return {{"state", "ok"}, {"current_path", rule.path}};
    const std::optional<uint32_t> group = group_of_rule(rule, facts);
    const ExportPlace* place = group ? find_place(places, *group, rule) : nullptr;
    if (!place) {
        const bool lacks_volume = std::ranges::count(facts.exports.without_volume, rule) != 0;
        return {{"state", lacks_volume ? "missing" : "unknown"}, {"current_path", Json()}};
    }
    const std::string& path = place->current_path;
    const char* where = path == rule.path ? "ok" : "moved";
    return {{"state", path.empty() ? "missing" : where},
            {"current_path", Json::unless_empty(path)}};
}

void tell_exports(Office& at, const Facts& facts, const ApiDone& done) {
    const ExportPlaces places = places_of_all_volumes(facts);
    const ExportRules& rules = at.here.service.update_exports();
    const auto table = record::ExportTable::load(at.leader.records());
    const auto shadowing = shadowing_rules(rules);
    std::vector<Json> items = export_rules_json(rules);
    for (size_t i = 0; i < items.size(); ++i) {
        const std::optional<size_t> first = shadowing[i];
        items[i].merge({{"volume", Json::unless_empty(rules[i].volume)},
                        {"position", i + 1},
                        {"shadowed_by", first ? Json(*first + 1) : Json()}});
        items[i].merge(directory_fields(rules[i], facts, places));
    }
    done({200,
          {{"source", table.by_command ? "cluster" : "files"},
           {"replicated", table.rules == rules},
           {"version", table.version},
           {"items", items}}});
}

}  // namespace

void list_exports(Office& at, const ApiRequest&, const ApiDone& done) {
    at.here.service.update_exports();
    at.health.report([&at, done](const Report& report) { tell_exports(at, report.facts, done); });
}

void set_export(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const ExportRule rule, requested_rule(request));
    const auto put_in = [=, &at](uint32_t group) -> ApiDone {
        return at.leader.guarded([=, &at](const ApiAnswer& found) {
            if (!found.is_ok()) return done(found);
            if (found.json["snapshot"].number() != 0)
                return done(api_error(400, "bad_request", "only a key can export a snapshot"));
            ExportRule pinned = rule;
            if (needs_pin(rule)) {
                pinned.group = group;
                pinned.directory = InodeId{found.json["inode"].number()};
            }
            const ExportEdit put = [pinned](record::ExportTable& table) {
                put_rule(table.rules, pinned);
                return ok_status();
            };
            change_exports(at, request, put, done);
        });
    };
    const ApiRequest find{"GET", "/login/directory", {{"path", rule.path}}};
    if (rule.volume.empty() || rule.volume == kDefaultVolume)
        return find_directory(at, find, put_in(0));
    LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(rule.volume));
    ask_volume(at.here, volume, find, put_in(volume.group));
}

void remove_export(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const ExportRule rule, requested_rule(request));
    const ExportEdit erase = [rule](record::ExportTable& table) {
        if (std::erase_if(table.rules, std::bind_front(has_same_clients, rule)) > 0)
            return ok_status();
        return Status(Errc::noent,
                      fmt::format("there is no rule for {} and {}: see `lumeofs export list`",
                                  rule.network,
                                  rule.volume.empty() ? "no particular volume" : "this volume"));
    };
    change_exports(at, request, erase, done);
}

void reset_exports(Office& at, const ApiRequest& request, const ApiDone& done) {
    at.health.report([=, &at](const Report& report) {
        const auto facts = std::make_shared<const Facts>(report.facts);
        const auto reset_to = [=, &at](const std::vector<ExportFile>& files) {
            const ExportEdit reset = [files, facts, &at](record::ExportTable& table) {
                ExportRules before = table.rules;
                if (are_files_binding(at)) {  // the rules stay, and only find their paths again
                    table = record::ExportTable::load(at.leader.records());
                } else {
                    table = follow_files({table.version, at.here.service.file_exports()}, files);
                }
                // A volume's former name is resolved anew too: another volume may have it now.
                for (ExportRule& rule : before) rule.former_volume.clear();
                for (ExportRule& rule : table.rules) {
                    if (rule.former_volume.empty()) continue;
                    rule = {
                        rule.network, rule.path, rule.read_only, rule.squash, rule.former_volume};
                }
                inherit_pins(table.rules, before);
                pin_rules(table.rules, *facts, Repin::moved);
                return ok_status();
            };
            change_exports(at, request, reset, done, false);
        };
        ask_export_files(at.leader, at.here.asker, facts->seen, reset_to);
    });
}

}  // namespace lumeofs::metad
