// SPDX-License-Identifier: Apache-2.0
// The mirror as one site sees it, and the orders that need no other (docs/MIRROR.md).
// A planned change needs both sites: it is a wish here, which lumeofs-mirror carries out.
#include "common/base/volume_words.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/leader/exports.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/mirror_service.h"

namespace lumeofs::metad {
namespace {

using wire::MirrorRole;

Json mirror_json(Office& at) {
    const wire::MirrorStateT mirror = at.leader.state.mirror();
    const MirrorFacts facts = mirror_facts(at.parts).value_or(MirrorFacts());
    const MirrorService& service = at.parts.mirror;
    const bool is_heard = service.hears_program(), has_cut = mirror.common.number() != 0;
    const bool is_clean = mirror.pending.snapshot() == 0 || facts.serves;
    const bool is_fenced = facts.serves ? record::WriteFence::exists(at.leader.records())
                                        : is_heard && service.report().other_is_fenced;
    return {{"volume", volume_of(at.leader)},
            {"role", wire::EnumNameMirrorRole(mirror.role)},
            {"state",
             mirror.role == MirrorRole::none                                         ? "idle"
             : facts.is_split                                                        ? "split"
             : mirror.pass != wire::MirrorPass::none                                 ? "applying"
             : !facts.trouble.empty()                                                ? "stopped"
             : !is_clean                                                             ? "returning"
             : mirror.stage != 0 || (facts.serves && mirror.pending.snapshot() != 0) ? "copying"
                                                                                     : "waiting"},
            {"why", Json::unless_empty(facts.trouble)},
            {"cut", mirror.common.number()},
            {"cut_at", has_cut ? Json(date_text(mirror.common.taken_ns())) : Json()},
            {"is_final", is_fenced && is_clean && mirror.common.fence_ns() != 0},
            {"lag_seconds", facts.lag / kSecond},
            {"every_seconds", facts.every / kSecond},
            {"left_bytes", facts.left_bytes},
            {"copied_bytes", service.report().copied_bytes},
            {"cut_stall_ms", as_ms(facts.cut_stall)},
            {"runs_on", is_heard ? Json(service.report().host) : Json()}};
}

// False: the request is answered, or has gone to the leader of its volume.
bool has_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (at.here.group() == 0 && request.subject != kDefaultVolume) {
        ApiRequest passed = request;
        passed.volume = request.subject;
        ask_named_volume(at, passed, done);
        return false;
    }
    if (at.leader.state.mirror().role != MirrorRole::none) return true;
    done(api_error(404,
                   "not_found",
                   fmt::format("the volume {} has no mirror: see docs/MIRROR.md to create one",
                               request.subject),
                   "lumeofs mirror"));
    return false;
}

// Those of further volumes are as the last survey has found them.
std::vector<Json> all_mirrors(Office& at) {
    std::vector<Json> all = {mirror_if_any(at)};
    for (const VolumeFacts& one : at.jobs.volumes.facts()) all.push_back(one.share["mirror"]);
    std::erase_if(all, [](const Json& one) { return one.is_null(); });
    return all;
}

// A cut that is being applied is finished first (M1).
void order_mirror(Office& at, wire::MirrorVerb verb, const ApiDone& done) {
    if (at.parts.sessions.hold_back().defers([=, &at] { order_mirror(at, verb, done); })) return;
    at.parts.mirror.order(verb, [=, &at](const wire::MetaReplyT& reply) {
        if (reply.errc == 0) return done({200, mirror_json(at)});
        if (record::MirrorApplying::exists(at.leader.records()))
            return order_mirror(at, verb, done);
        done(refusal(reply, "the mirror"));
    });
}

// Why this site may lack data that the other one has.
std::optional<ApiAnswer> doubt_about_data(Office& at, const Facts& site) {
    const auto refuse = [&](const char* code, const char* why) {
        return api_error(
            409, code, why, command_for_volume("lumeofs status", volume_of(at.leader)));
    };
    const MirrorService::Losses losses = at.parts.mirror.losses();
    if (losses == MirrorService::Losses::in_files) {
        return refuse("conflict",
                      "this site has lost data. The next mirror snapshots restore it if the other "
                      "site has it");
    }
    if (site.count.with_fewer_than(1) > 0)
        return refuse("conflict", "some data of this site's files or snapshots is not online");
    // The count goes by leases, which outlast a server.
    const auto may_be_gone = [&](const ChunkdFacts& node) {
        return at.leader.chunkds.nodes.usable(node.id) && (node.late || !node.responds());
    };
    if (!site.is_own_count_whole || std::ranges::any_of(site.chunkds, may_be_gone) ||
        at.parts.copies.may_find_losses() || at.parts.shards.may_find_losses())
        return refuse("busy", "this site is still checking that it has all its data: try again");
    if (losses == MirrorService::Losses::none) return std::nullopt;
    return refuse(
        "conflict",
        "this site has too many lost chunks to check its files. Wait while the mirror repairs "
        "them. If the number stops falling, delete the snapshots that have lost data");
}

ApiAnswer answer_wish(Office& at, wire::MirrorWish wish, const Facts& site) {
    const MirrorFacts facts = mirror_facts(at.parts).value_or(MirrorFacts());
    const auto refuse = [&](const std::string& why, const std::string& next) {
        return api_error(409, "conflict", why, command_for_volume(next, volume_of(at.leader)));
    };
    if (facts.is_split) return refuse("the sites are split", "lumeofs explain MIRROR_SPLIT");
    if (facts.serves) return {200, mirror_json(at)};
    if (!facts.trouble.empty()) {
        return refuse(facts.trouble + ". `mirror promote --force` is only for a site that is lost",
                      "lumeofs explain MIRROR_STOPPED");
    }
    if (const auto doubt = doubt_about_data(at, site)) {
        at.parts.mirror.wish(wire::MirrorWish::none);
        return *doubt;
    }
    if (wish == wire::MirrorWish::promote && !at.parts.mirror.report().other_is_fenced)
        return refuse("the other site accepts writes", "lumeofs mirror switch");
    at.parts.mirror.wish(wish);
    return {202, mirror_json(at)};
}

// A report may be a moment old, so a refusal waits for the next ones.
void wish_to_serve(Office& at, wire::MirrorWish wish, const ApiDone& done, bool waited = false) {
    at.health.report_after_roll_call([=, &at](const Report& report) {
        const ApiAnswer answer = answer_wish(at, wish, report.facts);
        if (answer.is_ok() || waited) return done(answer);
        at.leader.loop.after(2 * kSecond,
                             at.leader.guarded([=, &at] { wish_to_serve(at, wish, done, true); }));
    });
}

// A report may be a beat old, so only a count that rises after that shows a living site.
void promote_if_other_is_gone(Office& at, const ApiDone& done) {
    const MirrorService& service = at.parts.mirror;
    const auto decide = [done, &at, &service](uint64_t answers_before) {
        if (service.report().other_answers <= answers_before)
            return order_mirror(at, wire::MirrorVerb::force, done);
        done(api_error(409,
                       "conflict",
                       "the other site is running and accepts writes, and a switch loses nothing. "
                       "To leave its latest changes behind, add --anyway",
                       command_for_volume("lumeofs mirror switch", volume_of(at.leader))));
    };
    at.leader.loop.after(kBeat, at.leader.guarded([decide, &at, &service] {
        const uint64_t answers = service.report().other_answers;
        // Longer than an election at the other site.
        at.leader.loop.after(4 * kBeat, at.leader.guarded([decide, answers] { decide(answers); }));
    }));
}

// Of a deposed site.
bool has_unmerged_changes(Leader& leader) {
    const wire::MirrorStateT mirror = leader.state.mirror();
    if (mirror.merged) return false;
    const auto page =
        leader.state.difference(mirror.common.snapshot(), mirror.pending.snapshot(), {});
    return !page || page->rest || wire::rows_of(*page) > page->inodes.size() ||
           std::ranges::any_of(page->inodes, [](const auto& inode) { return inode->is_edited; });
}

}  // namespace

Json mirror_if_any(Office& at) {
    return at.leader.state.mirror().role == MirrorRole::none ? Json() : mirror_json(at);
}

void add_mirror_metrics(Office& at, Metrics& out) {
    for (const Json& mirror : all_mirrors(at)) {
        const Json of = {{"volume", mirror["volume"]}};
        const bool serves = mirror["role"].text() == "serving";
        out.gauge("mirror_serves", "1 at the primary site", serves ? 1 : 0, of);
        for (const auto& [figure, help] :
             {std::pair("lag_seconds", "Age of the last mirror snapshot that both sites have"),
              {"left_bytes",
               "Upper bound on the bytes left to copy for the current mirror snapshot"},
              {"cut_stall_ms",
               "Upper bound on the write stall caused by the last mirror snapshot"}})
            out.gauge(std::string("mirror_") + figure, help, mirror[figure], of);
    }
}

void list_mirrors(Office& at, const ApiRequest&, const ApiDone& done) {
    at.jobs.volumes.survey([&at, done] { done(api_list(all_mirrors(at))); });
}

void show_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (has_mirror(at, request, done)) done({200, mirror_json(at)});
}

void switch_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (has_mirror(at, request, done)) wish_to_serve(at, wire::MirrorWish::take_over, done);
}

void promote_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (!has_mirror(at, request, done)) return;
    if (!request.arguments["force"].flag())
        return wish_to_serve(at, wire::MirrorWish::promote, done);
    if (mirror_facts(at.parts)->serves) return done({200, mirror_json(at)});
    if (at.leader.state.mirror().role == MirrorRole::following && at.parts.mirror.hears_program() &&
        !request.arguments["anyway"].flag())
        return promote_if_other_is_gone(at, done);
    order_mirror(at, wire::MirrorVerb::force, done);
}

void rejoin_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (!has_mirror(at, request, done)) return;
    const MirrorRole role = at.leader.state.mirror().role;
    const bool resyncs = request.arguments["resync"].flag();
    if (const std::string trouble = mirror_facts(at.parts)->trouble;
        !resyncs && role == MirrorRole::deposed && at.parts.mirror.hears_program() &&
        !trouble.empty())
        return done(api_error(409, "conflict", "this site cannot mirror the other: " + trouble));
    if (role == MirrorRole::deposed && !request.arguments["anyway"].flag() &&
        has_unmerged_changes(at.leader)) {
        return done(api_error(
            409,
            "conflict",
            "this site has changes that the other lacks, and they cannot be merged "
            "after a rejoin. To keep them only in a snapshot here, add --anyway",
            command_for_volume("lumeofs mirror conflicts --apply", volume_of(at.leader))));
    }
    if (resyncs && role != MirrorRole::serving)
        return order_mirror(at, wire::MirrorVerb::resync, done);
    if (role == MirrorRole::deposed) return order_mirror(at, wire::MirrorVerb::rejoin, done);
    if (role == MirrorRole::following) return done({200, mirror_json(at)});
    done(api_error(409,
                   "conflict",
                   "this site is the primary. Only a former primary can rejoin, after "
                   "lumeofs-mirror has reached both sites and demoted it"));
}

void delete_mirror(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (!has_mirror(at, request, done)) return;
    if (at.leader.state.mirror().common.number() == 0 || request.arguments["for_good"].flag())
        return order_mirror(at, wire::MirrorVerb::forget, done);
    done(api_error(409,
                   "conflict",
                   "this cannot be undone: a new mirror copies everything again into an empty "
                   "volume. To confirm, add --for-good"));
}

}  // namespace lumeofs::metad
