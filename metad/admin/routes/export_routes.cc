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
    const std::string network(trim(given["network"].text()));
    if (!Network::parse(network) || network.find('\0') != std::string::npos)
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

// The access that a mount loses when its rule changes, or "". Its key may restrict it already.
std::string export_loss(const ExportRule* was, const ExportRule* next, const wire::ExportT* key) {
    if (!next) return "match no rule";
    if (next->path != "/" && !(was && was->path == next->path))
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
    std::map<std::string, const wire::CredentialT*> named;  // for older leaders, which give no ID
    for (const auto& [id, key] : leader.state.credentials()) {
        if (!leader.passes.has_ended(id)) named[key.name] = &key;
    }
    for (const Json& client : clients.items) {
        const std::string address = client["address"].text(), volume = client["volume"].text();
        const wire::CredentialT* key = leader.state.credential(client["key_id"].number());
        if (!key) key = named[client["key"].text()];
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

void change_exports(Office& at,
                    const ApiRequest& request,
                    const ExportEdit& edit,
                    const ApiDone& done) {
    if (!at.leader.format().has(Feature::export_table)) {
        return done(api_error(
            409,
            "conflict",
            "this needs cluster format 3; until then, edit \"exports\" in every metad's file",
            "lumeofs upgrade status"));
    }
    // Otherwise the hosts that the files restrict could lift their own restrictions.
    const auto& keys = at.leader.settings.keys;
    if ((!keys || keys->optional) && !at.here.service.update_exports().empty() &&
        !record::ExportTable::load(at.leader.records()).by_command) {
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
        at.leader.propose(table.save(), [=, &at](const Status& saved) {
            if (saved.code() == Errc::conflict) return change_exports(at, request, edit, done);
            saved.is_ok() ? list_exports(at, request, done) : done(api_error(saved));
        });
    });
}

}  // namespace

void list_exports(Office& at, const ApiRequest&, const ApiDone& done) {
    const ExportRules& rules = at.here.service.update_exports();
    const auto table = record::ExportTable::load(at.leader.records());
    const auto shadowing = shadowing_rules(rules);
    std::vector<Json> items = export_rules_json(rules);
    for (size_t i = 0; i < items.size(); ++i) {
        const std::optional<size_t> first = shadowing[i];
        items[i].merge({{"volume", Json::unless_empty(rules[i].volume)},
                        {"position", i + 1},
                        {"shadowed_by", first ? Json(*first + 1) : Json()}});
    }
    done({200,
          {{"source", table.by_command ? "cluster" : "files"},
           {"replicated", at.leader.format().has(Feature::export_table) && table.rules == rules},
           {"version", table.version},
           {"items", items}}});
}

void set_export(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const ExportRule rule, requested_rule(request));
    const ExportEdit put = [rule](record::ExportTable& table) {
        put_rule(table.rules, rule);
        return ok_status();
    };
    const ApiDone checked = at.leader.guarded([=, &at](const ApiAnswer& directory) {
        directory.is_ok() ? change_exports(at, request, put, done) : done(directory);
    });
    const ApiRequest find{"GET", "/login/directory", {{"path", rule.path}}};
    if (rule.volume.empty() || rule.volume == kDefaultVolume)
        return find_directory(at, find, checked);
    LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(rule.volume));
    ask_volume(at.here, volume, find, checked);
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
        const auto files = export_files(at.leader, report.facts.seen);
        const ExportEdit reset = [files, &at](record::ExportTable& table) {
            table = follow_files({table.version, at.here.service.file_exports()}, files);
            return ok_status();
        };
        change_exports(at, request, reset, done);
    });
}

}  // namespace lumeofs::metad
