// SPDX-License-Identifier: Apache-2.0
#include "mirror/rounds.h"

#include "common/base/log.h"
#include "mirror/next_move.h"
#include "mirror/transfer.h"

namespace lumeofs::mirror {
namespace {

constexpr Nanos kRest = 250 * kMillisecond;

}  // namespace

// Home first: it may refuse, and the other site then keeps nothing for it.
Status pair_sites(Line& line, uint64_t random, Nanos every) {
    using wire::MirrorRole;
    LFS_ASSIGN(const wire::MirrorViewT home, line.view(line.home));
    LFS_ASSIGN(const wire::MirrorViewT away, line.view(line.away));
    wire::MirrorStateT own = *home.state;
    bool is_one_cluster = false;
    line.on_loop([&] {
        is_one_cluster =
            line.home.meta().hello().cluster_id_low == line.away.meta().hello().cluster_id_low;
    });
    if (is_one_cluster)
        return Status(Errc::inval, "a cluster cannot mirror itself: run this at the other site");
    if (away.state->role != MirrorRole::none) {
        if (own.role != MirrorRole::none && own.pair == away.state->pair) return {};
        return Status(
            Errc::exist,
            line.away.name() + " has another mirror: remove it with `lumeofs mirror delete` there");
    }
    wire::MirrorOrderT order;
    order.every_ns = every;
    if (own.role != MirrorRole::following || own.common.snapshot() != 0 || own.stage != 0) {
        order.verb = wire::MirrorVerb::follow;
        order.pair = random;
        order.lane = away.state->lane;
        LFS_ASSIGN(own, line.step(line.home, order));
    } else if (own.lane <= away.state->lane) {
        return Status(Errc::exist,
                      "an earlier attempt was interrupted: remove it with `lumeofs mirror delete`");
    }
    order.verb = wire::MirrorVerb::lead;
    order.pair = own.pair;
    order.lane = own.lane;
    return line.step(line.away, order).status();
}

Rounds::Rounds(Line& line, uint64_t program, std::string host) : line_(line) {
    report_.program = program;
    report_.host = std::move(host);
    line_.on_loop([this] {
        beat_.repeat(kBeat / 2, [this] {
            tell(0);
            if (heard_[0].program == report_.program) tell(1);
        });
    });
}

// A restart of the site drops the answer.
void Rounds::tell(size_t at) {
    const Nanos now = line_.loop.now();
    if (!sites_[at]->is_up() || (told_at_[at] != 0 && now - told_at_[at] < kRpcTimeout)) return;
    told_at_[at] = now;
    wire::MirrorQuestionT question;
    question.report = std::make_unique<wire::MirrorReportT>(report_);
    if (!sites_[1 - at]->is_up()) question.report->trouble = sites_[1 - at]->why_down();
    if (const wire::MirrorViewT& other = heard_[1 - at]; other.state) {
        question.report->other_is_fenced = other.fence_ns != 0;
        question.report->other_answers = writable_answers_[1 - at];
        question.report->is_split = other.state->role == wire::MirrorRole::deposed;
    }
    sites_[at]->view(question, [this, at](Result<wire::MirrorViewT> view) {
        told_at_[at] = 0;
        if (view && view->fence_ns == 0) ++writable_answers_[at];
        if (view) heard_[at] = std::move(*view);
    });
}

void Rounds::set_trouble(const std::string& trouble) {
    if (std::exchange(trouble_, trouble) == trouble) return;
    line_.on_loop([&] { report_.trouble = trouble; });
}

// Only between rounds: one that fails may have copied some data first, and does so each time.
void Rounds::log_trouble(const std::string& trouble) {
    if (std::exchange(logged_trouble_, trouble) == trouble) return;
    if (trouble.empty()) LFS_LOG(info, "mirroring has resumed");
    if (!trouble.empty()) LFS_LOG(warn, "mirroring is stalled: {}", trouble);
}

// A session stays with its volume's group, which refuses a deleted volume like a revoked key. A new
// session asks for the name.
void Rounds::check_volume() {
    line_.on_loop([this] {
        Site& home = line_.home;
        is_volume_gone_ = home.lacks_volume();
        if (home.is_up()) checked_refusal_.clear();
        if (!home.refuses() || home.meta().group() == 0) return;
        if (const std::string why = home.why_down(); std::exchange(checked_refusal_, why) != why)
            home.restart();
    });
}

Result<bool> Rounds::move() {
    std::array<wire::MirrorViewT, 2> views;
    for (size_t at = 0; at < 2; ++at) {
        LFS_TRY(line_.wait_until_up(*sites_[at], kRpcTimeout));
        LFS_ASSIGN(views[at], line_.view(*sites_[at]));
        if (views[0].program != report_.program) return false;
    }
    is_split_ = std::ranges::any_of(
        views, [](const auto& view) { return view.state->role == wire::MirrorRole::deposed; });
    const Move next = next_move(views, is_warm_);
    is_split_ |= next.kind == Move::step && next.order.verb == wire::MirrorVerb::depose;
    const wire::MirrorVerb verb = next.order.verb;
    const bool is_wished =
        views[0].wish != wire::MirrorWish::none || views[1].wish != wire::MirrorWish::none;
    is_warm_ = is_wished && (is_warm_ || verb == wire::MirrorVerb::cut);
    Site& site = *sites_[next.at];
    if (next.kind == Move::stuck) return Status(Errc::conflict, next.why);
    if (next.kind == Move::carry) {
        const auto on_progress = [this](uint64_t left, uint64_t copied) {
            if (copied > 0) set_trouble("");
            line_.on_loop([&] {
                report_.left_bytes = left;
                report_.copied_bytes += copied;
            });
        };
        const SiteCut common{*sites_[1 - next.at], views[1 - next.at].state->common.snapshot()};
        LFS_TRY(carry(line_,
                      {*sites_[next.source],
                       site,
                       next.from,
                       next.to,
                       common,
                       next.order,
                       on_progress,
                       next.replaces}));
    } else if (next.kind == Move::step) {
        const Nanos began = line_.loop.now();
        LFS_TRY(line_.step(site, next.order));
        if (verb == wire::MirrorVerb::cut) {
            line_.on_loop([&] { report_.cut_stall_ns = line_.loop.now() - began; });
        } else if (verb != wire::MirrorVerb::settle) {
            LFS_LOG(info, "{} has taken the step {}", site.name(), wire::EnumNameMirrorVerb(verb));
        }
    }
    return next.kind != Move::wait;
}

void Rounds::make_one() {
    const Result<bool> moved = move();
    set_trouble(moved ? "" : words_of(moved.status()));
    log_trouble(moved && is_split_ ? "the sites are split" : trouble_);
    if (!moved) check_volume();
    if (!moved || !*moved) line_.pause(moved ? kRest : kBeat);
}

}  // namespace lumeofs::mirror
