// SPDX-License-Identifier: Apache-2.0
#include "mirror/next_move.h"

namespace lumeofs::mirror {
namespace {

using wire::MirrorRole;
using wire::MirrorVerb;
using Views = std::array<wire::MirrorViewT, 2>;

constexpr Nanos kFreshCut = 10 * kSecond;

Move stuck(std::string why) { return {.kind = Move::stuck, .why = std::move(why)}; }

Move without_common_cut() {
    return stuck(
        "the sites have no snapshot in common: the metadata of one was rolled back. Run `lumeofs "
        "mirror rejoin --resync` at the site that is to be the secondary (MIRROR.md)");
}

// It names the common cut as the other site has it.
Move step(const Views& sites, size_t at, MirrorVerb verb) {
    const wire::MirrorStateT& other = *sites[1 - at].state;
    Move move{.kind = Move::step, .at = at};
    move.order.verb = verb;
    move.order.pair = other.pair;
    move.order.history = other.history;
    move.order.common_ns = other.common.taken_ns();
    return move;
}

Move transfer(
    const Views& sites, size_t target, size_t source, uint64_t from, const wire::MirrorCut& cut) {
    Move move = step(sites, target, MirrorVerb::begin);
    move.kind = Move::carry;
    move.order.cut = cut;
    move.source = source;
    move.from = from;
    move.to = cut.snapshot();
    return move;
}

// The follower was restored, or the primary has released its cuts: it has nothing to lose.
bool is_merely_behind(const wire::MirrorStateT& follower, const wire::MirrorStateT& primary) {
    return follower.pending.snapshot() == 0 && follower.common.number() < primary.common.number() &&
           follower.common.taken_ns() < primary.common.taken_ns();
}

Move while_one_follows(const Views& sites, size_t serves, bool is_warm) {
    const size_t follows = 1 - serves;
    const wire::MirrorStateT &first = *sites[serves].state, &second = *sites[follows].state;
    const bool is_pending = first.pending.snapshot() != 0;
    if (second.pass != wire::MirrorPass::none) return {};
    if (is_pending && first.pending.taken_ns() == second.common.taken_ns())
        return step(sites, serves, MirrorVerb::settle);
    const bool resyncs = second.resyncs || is_merely_behind(second, first);
    if (!resyncs && first.common.taken_ns() != second.common.taken_ns())
        return without_common_cut();
    if (!resyncs && second.pending.snapshot() != 0)
        return transfer(sites, follows, follows, second.pending.snapshot(), second.common);
    if (is_pending && first.pending.taken_ns() == second.given_up_ns) {
        Move anew = step(sites, serves, MirrorVerb::cut);
        anew.order.cut = first.pending;
        return anew;
    }
    if (resyncs) {
        if (!is_pending) return step(sites, serves, MirrorVerb::cut);
        Move full = transfer(sites, follows, serves, 0, first.pending);
        full.order.common_ns = second.common.taken_ns();
        full.replaces = (second.resyncs ? second.pending : second.common).snapshot();
        return full;
    }
    if (is_pending) return transfer(sites, follows, serves, first.common.snapshot(), first.pending);

    const Nanos fence = sites[serves].fence_ns;
    const Nanos age = sites[serves].now_ns - first.common.taken_ns();
    const wire::MirrorWish wish = sites[follows].wish;
    const bool is_final = wire::is_final(first, fence);
    if (is_final && wish != wire::MirrorWish::none) return step(sites, serves, MirrorVerb::yield);
    if (fence == 0 && wish == wire::MirrorWish::take_over)
        return step(
            sites, serves, is_warm || age < kFreshCut ? MirrorVerb::fence : MirrorVerb::cut);
    // A cut from the future has an unknown age.
    const bool is_due = age >= first.every_ns || age < -kMinute || (fence != 0 && !is_final);
    return is_due ? step(sites, serves, MirrorVerb::cut) : Move();
}

}  // namespace

Move next_move(const Views& sites, bool is_warm) {
    const wire::MirrorStateT &one = *sites[0].state, &other = *sites[1].state;
    if (one.role == MirrorRole::none || other.role == MirrorRole::none || one.pair != other.pair)
        return stuck(
            "the mirror was deleted at one of the sites: run `lumeofs mirror delete --for-good` at "
            "the other one too");
    if (one.role == MirrorRole::serving && other.role == MirrorRole::serving) {
        if (one.history != other.history)
            return step(sites, one.history < other.history ? 0 : 1, MirrorVerb::depose);
        return stuck(
            "both sites accept writes: run `lumeofs synceronly on` at one, and create the mirror "
            "again");
    }
    for (size_t at : {size_t{0}, size_t{1}}) {
        const wire::MirrorStateT &own = *sites[at].state, &peer = *sites[1 - at].state;
        if (own.role == MirrorRole::serving && peer.role == MirrorRole::deposed)
            return own.common.taken_ns() == peer.common.taken_ns() ? Move() : without_common_cut();
        if (own.role == MirrorRole::serving) return while_one_follows(sites, at, is_warm);
        // M3: the other one has stopped serving for good.
        if (own.role == MirrorRole::following && !own.yielded && peer.yielded)
            return step(sites, at, MirrorVerb::promote);
    }
    return stuck(
        "neither site is the primary: run `lumeofs mirror promote --force` at the intended "
        "primary");
}

}  // namespace lumeofs::mirror
