// SPDX-License-Identifier: Apache-2.0
// Problems with keys, certificates, gateways and export rules.
#include <fmt/format.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {
namespace {

// A key with a shorter life was made for one job, and matters only while it is mounted.
constexpr Nanos kLongLivedKey = 7 * kDay;
constexpr Nanos kExpiredKeyReportedFor = 7 * kDay;
constexpr size_t kKeysReportedPerCode = 10;
constexpr Nanos kGatewayRestartTime = 10 * kMinute;

std::string expiry_text(Nanos expires, Nanos now) {
    if (expires <= now) return "expired on " + date_text(expires);
    return fmt::format("expires in {}, on {}", time_text(expires - now), date_text(expires));
}

std::optional<ProblemCode> judge_expiry(const ExpiringKey& key, Nanos now) {
    if (!key.is_mounted && (key.is_replaced || key.expires - key.made < kLongLivedKey))
        return std::nullopt;
    if (now - key.expires > kExpiredKeyReportedFor || key.expires - now > kExpiryWarning)
        return std::nullopt;
    if (key.expires <= now) return ProblemCode("KEY_EXPIRED");
    if (key.expires_soon(now)) return ProblemCode("KEY_EXPIRING");
    if (key.is_mounted) return ProblemCode("KEY_SHORT_LIVED");
    return std::nullopt;
}

void diagnose_key_expiry(const AccessFacts& facts, std::vector<Problem>& found) {
    std::map<std::string_view, size_t> reported;
    for (const ExpiringKey& key : facts.keys) {
        const auto kind = judge_expiry(key, facts.now);
        if (!kind || ++reported[(*kind)->code] > kKeysReportedPerCode) continue;
        found.push_back(
            {*kind,
             fmt::format("key {}", key.id),
             fmt::format("key {} (\"{}\"){} {}",
                         key.id,
                         key.name,
                         key.is_mounted ? ", used by a mount," : "",
                         expiry_text(key.expires, facts.now)),
             {{"to keep it", fmt::format("lumeofs token extend {} --expires 90d", key.id)},
              {"if it is no longer needed", fmt::format("lumeofs token revoke {}", key.id)}}});
    }
}

void diagnose_certificate(const std::string& name,
                          Nanos expires,
                          Nanos now,
                          const std::vector<Problem::Step>& next,
                          std::vector<Problem>& found) {
    if (expires == 0 || expires - now > kExpiryWarning) return;
    found.push_back(
        {expires <= now ? ProblemCode("CERTIFICATE_EXPIRED") : ProblemCode("CERTIFICATE_EXPIRING"),
         name,
         fmt::format("the HTTPS certificate of {} {}", name, expiry_text(expires, now)),
         next});
}

void diagnose_certificates(const Facts& facts, std::vector<Problem>& found) {
    const Nanos now = facts.access.now;
    for (const auto& [name, seen] : facts.seen) {
        if (seen.fresh) diagnose_certificate(name, seen.status.certificate_expiry, now, {}, found);
    }
    for (const GatewayFacts& one : facts.access.gateways) {
        if (!one.is_online()) continue;
        diagnose_certificate(
            one.name(),
            one.certificate_expiry,
            now,
            {{"replace the file that its --certificate names; no restart is needed", ""}},
            found);
    }
}

// A new leader inherits the age of this problem, so it need not wait again before it reports it.
void diagnose_gateways(const AccessFacts& facts, std::vector<Problem>& found) {
    for (const GatewayFacts& one : facts.gateways) {
        if (one.is_online()) continue;
        found.push_back(
            {"GATEWAY_DOWN",
             one.name(),
             one.name() + (one.has_stopped ? " is stopped" : " does not respond"),
             {{"restart it on that host", "systemctl restart lumeofs-s3"},
              {"if it is retired",
               fmt::format(
                   "lumeofs gateway remove {} {}", shell_word(one.host), shell_word(one.url))}}});
        found.back().age = one.silent;
        found.back().told_after = one.has_stopped ? kGatewayRestartTime : kGatewayOfflineAfter;
    }
}

void diagnose_exports(const AccessFacts& facts, std::vector<Problem>& found) {
    if (!facts.shadowed_export.empty())
        found.push_back({"EXPORT_SHADOWED", "", facts.shadowed_export});
    if (facts.other_exports.empty()) return;
    const std::string names = fmt::format("{}", fmt::join(facts.other_exports, ", "));
    if (facts.exports_by_command) {
        found.push_back({"CONFIG_OVERRIDDEN",
                         "exports",
                         "the cluster's export rules override the file of " + names,
                         {{"remove \"exports\" from the file, or return to the files",
                           "lumeofs export reset"}}});
    } else {
        found.push_back({"CONFIG_DIFFERS",
                         "exports",
                         "the export rules in force differ from the file of " + names,
                         {{"make \"exports\" the same in all files and reload the metads; see",
                           "lumeofs export list"}},
                         "Clients may get other access than that file says."});
    }
    found.back().told_after = 2 * kSurveyEvery;  // the files are not reloaded at the same moment
}

}  // namespace

void diagnose_access(const Facts& facts, std::vector<Problem>& found) {
    diagnose_key_expiry(facts.access, found);
    diagnose_certificates(facts, found);
    diagnose_gateways(facts.access, found);
    diagnose_exports(facts.access, found);
    for (const record::FormerMetad& former : facts.access.former_metads) {
        found.push_back({"FORMER_METAD_HAS_KEY",
                         former.host,
                         fmt::format("{}, which ran {}, still has a valid cluster key",
                                     former.host,
                                     metad_name(former.node)),
                         {{"if its disks are wiped or in your hands",
                           "lumeofs host retire " + former.host + " --keep-keys"},
                          {"otherwise", "lumeofs host retire " + former.host + " --stolen"}}});
    }
}

}  // namespace lumeofs::metad
