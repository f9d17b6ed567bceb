// SPDX-License-Identifier: Apache-2.0
// Two real state machines and the real next_move(), with random changes, transfers that break off,
// planned changes, forced promotions and rejoins. A chunk stands for its bytes by a label.
// A site that follows must show exactly one cut of the other (M1), and all invariants must hold.
#include "common/base/planted_bug.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/write_fence.h"
#include "mirror/next_move.h"
#include "tests/unit/metad/namespace/random_trees.h"

namespace lumeofs::metad {
namespace {

using wire::MirrorRole;
using wire::MirrorVerb;

class ModelSite : public RandomTrees {
public:
    using RandomTrees::RandomTrees;

    MirrorRole role() { return sm->mirror().role; }
    bool applies() { return sm->mirror().pass != wire::MirrorPass::none; }
    Errc step(const wire::MirrorOrderT& order) {
        wire::MirrorStepT op;
        op.body = wire::encode<wire::MirrorOrder>(order);
        const bool is_of_leader =
            order.verb >= MirrorVerb::apply && order.verb <= MirrorVerb::forget;
        const uint64_t session = std::exchange(as, is_of_leader ? 0 : as);
        const Errc code = errc(mutate(op));
        as = session;
        return code;
    }
    Errc step(MirrorVerb verb) {
        wire::MirrorOrderT order;
        order.verb = verb;
        return step(order);
    }
    wire::MirrorViewT view() {
        wire::MirrorViewT view;
        view.state = std::make_unique<wire::MirrorStateT>(sm->mirror());
        view.now_ns = clock;
        view.wish = role() == MirrorRole::following ? wish : wire::MirrorWish::none;
        if (const auto fence = record::WriteFence::load(sm->records()))
            view.fence_ns = fence->since;
        return view;
    }

    void work() {
        // A directory that the other site has removed has taken its snapshots along.
        std::erase_if(taken_, [this](const auto& one) {
            const std::vector<SnapshotRow> found = sm->snapshots(one.first - 1, 1);
            return found.empty() || found[0].id != one.first;
        });
        const uint64_t kind = prng_.below(150), ino = any_inode(kind == 0);
        if (kind == 0) {  // more than a page
            for (int i = 0; i < 140; ++i) make(ino, fmt::format("n{}", i), S_IFREG | 0600);
        } else if (kind < 4) {
            allocate(ino, 0, 3);  // by a writer that never commits
        } else {
            change();
        }
    }

    std::vector<std::unique_ptr<wire::ChunkGrantT>> pieces(uint64_t view,
                                                           uint64_t ino,
                                                           uint32_t first,
                                                           uint32_t count) {
        wire::GetLayoutT layout;
        layout.ino = ino;
        layout.first = first;
        layout.count = count;
        return ask(view, layout).grants;
    }
    std::string label(uint64_t chunk) {
        return labels.contains(chunk) ? labels[chunk] : fmt::format("{}{}", name, chunk);
    }
    // All that programs see; cookies too.
    std::string text(uint64_t view = wire::kLiveView, uint64_t ino = kRoot) {
        wire::GetAttrT stat;
        stat.ino = ino;
        const wire::MetaReplyT found = ask(view, stat);
        if (!found.attr) return "missing";
        const wire::AttrT& a = *found.attr;
        std::string out = fmt::format(
            "{} {:o} {} {} {} {} {}", ino, a.mode, a.nlink, a.size, a.atime, a.mtime, a.ctime_ns);
        for (const char* xattr : {"user.a", "user.b", "user.c", "user.d"})
            out += " " + get(ino, xattr, view);
        if (!S_ISDIR(a.mode)) {
            wire::GetLayoutT layout;
            layout.ino = ino;
            layout.count = 1;
            if (a.is_inline) return out + " '" + std::string(as_text(ask(view, layout).data));
            for (const auto& one : pieces(view, ino, 0, 100)) {
                const uint64_t start = one->index * kChunkSize;
                if (start < a.size && one->valid_to > 0)
                    out += fmt::format(" {}:{}<{}",
                                       one->index,
                                       label(one->chunk),
                                       std::min(one->valid_to, a.size - start));
            }
            return out;
        }
        wire::ReadDirT list;
        list.ino = ino;
        list.max_bytes = kMaxReaddirBytes;
        for (const auto& entry : ask(view, list).entries)
            out += fmt::format("\n[{} {} {}]", entry->name, entry->cookie, text(view, entry->ino));
        return out;
    }

    char name = 'A';
    wire::MirrorWish wish = {};
    std::map<uint64_t, std::string> labels;
};

class TwoSites {
public:
    explicit TwoSites(uint64_t seed) : prng_(seed), sites_{ModelSite(seed), ModelSite(seed / 2)} {
        sites_[1].name = 'B';
        sites_[1].clock += kSecond;
        for (int i = 0; i < 60; ++i) sites_[0].work();
        wire::MirrorOrderT order;
        order.pair = 77;
        order.every_ns = 10 * kMinute;
        order.verb = MirrorVerb::follow;
        REQUIRE(sites_[0].step(order) != Errc::ok);  // it is not empty
        REQUIRE(sites_[1].step(order) == Errc::ok);
        order.verb = MirrorVerb::lead;
        order.lane = sites_[1].sm->mirror().lane;
        REQUIRE(sites_[0].step(order) == Errc::ok);
    }

    // Each site makes its files in a group of its own, and counts the usage of owners.
    void count_owners() {
        for (ModelSite& site : sites_) {
            REQUIRE(site.command(record::Format{2}.save()).errc == 0);
            const uint64_t session = std::exchange(site.as, 0);
            REQUIRE(site.set(kRoot, kAccountingName, "on").errc == 0);
            site.as = session;
            site.caller.gid = static_cast<uint32_t>(site.name);
        }
    }

    // "": all is well.
    std::string run(int steps) {
        for (int step = 1; step <= steps && wrong_.empty(); ++step) {
            for (ModelSite& site : sites_) live(site);
            if (is_line_up_ && prng_.below(3) == 0) move();
            if (prng_.below(is_line_up_ ? 100 : 30) == 0) is_line_up_ = !is_line_up_;
            for (ModelSite& site : sites_) look(site, step % 50 == 0);
        }
        return wrong_;
    }

    // The flags that the second site shows for a file that is marked at the first.
    uint32_t mirror_loss_mark(uint32_t second_format) {
        REQUIRE(sites_[0].command(record::Format{4}.save()).errc == 0);
        REQUIRE(sites_[1].command(record::Format{second_format}.save()).errc == 0);
        wire::SetAttrT mark;
        mark.ino = sites_[0].file(kRoot, "marked");
        mark.lost_at_version = sites_[0].attr(mark.ino).version;
        REQUIRE(sites_[0].mutate(mark).errc == 0);
        while (sites_[1].sm->mirror().common.snapshot() == 0) go_on();
        return sites_[1].sm->inode(InodeId{mark.ino}).value().flags;
    }

    // The first site is put back to before a planned change: this is what it says then.
    mirror::Move put_back() {
        while (sites_[0].sm->mirror().common.snapshot() == 0) go_on();
        const wire::MirrorViewT before = sites_[0].view();
        sites_[1].wish = wire::MirrorWish::take_over;
        while (sites_[1].role() != MirrorRole::serving) go_on();
        return mirror::next_move({before, sites_[1].view()}, false);
    }

    std::map<MirrorVerb, int> taken;

private:
    void go_on() {
        sites_[0].clock += kSecond;
        move();
        REQUIRE(wrong_ == "");
        while (sites_[1].applies()) take(sites_[1], MirrorVerb::apply);
    }
    void live(ModelSite& site) {
        site.clock += 20 * kSecond;
        site.log.clear();
        const MirrorRole role = site.role();
        if (prng_.below(3) == 0) site.cleanup();
        if (role == MirrorRole::serving && site.view().fence_ns == 0) site.work();
        if (role == MirrorRole::deposed && prng_.below(10) == 0) take(site, MirrorVerb::rejoin);
        if (role != MirrorRole::serving && prng_.below(site.applies() ? 10 : 300) == 0)
            take(site, MirrorVerb::force);
        if (site.applies()) take(site, MirrorVerb::apply);
        if (prng_.below(60) == 0)
            site.wish = prng_.below(3) == 0 ? wire::MirrorWish::take_over : wire::MirrorWish::none;
    }
    void take(ModelSite& site, MirrorVerb verb) {
        if (site.step(verb) != Errc::ok) return;
        ++taken[verb];
        if (verb == MirrorVerb::force && site.sm->mirror().pending.snapshot() == 0)
            shows_common(site, wire::kLiveView);
    }

    void move() {
        const mirror::Move next =
            mirror::next_move({sites_[0].view(), sites_[1].view()}, prng_.below(2) == 0);
        ModelSite& site = sites_[next.at];
        if (next.kind == mirror::Move::stuck) wrong_ = next.why;
        if (next.kind != mirror::Move::step && next.kind != mirror::Move::carry) return;
        if (site.step(next.order) != Errc::ok) wrong_ = wire::EnumNameMirrorVerb(next.order.verb);
        ++taken[next.order.verb];
        if (next.order.verb == MirrorVerb::yield) shows_common(site, wire::kLiveView);  // no loss
        if (const wire::MirrorCut cut = site.sm->mirror().pending; cut.snapshot() != 0)
            cuts_.try_emplace(cut.taken_ns(), site.text());
        if (next.kind != mirror::Move::carry) return;
        while (!site.applies() && wrong_.empty() && prng_.below(6) != 0) stage_page(next);
        wire::MirrorOrderT order = next.order;
        order.verb = MirrorVerb::give_up;
        if (prng_.below(3) != 0 || site.step(order) != Errc::ok) return;
        ++taken[order.verb];
        if (site.step(next.order) == Errc::ok) wrong_ = "a second program begins what was given up";
    }

    void stage_page(const mirror::Move& next) {
        ModelSite &source = sites_[next.source], &target = sites_[next.at];
        wire::MirrorOrderT order = next.order;
        order.number = target.sm->mirror().pages;
        const auto walk = order.number == 0 ? wire::MirrorWalkT()
                                            : *target.sm->staged_page(order.number - 1).rest;
        const auto page = source.sm->difference(next.from, next.to, walk);
        if (!page) return void(wrong_ = page.status().to_string());
        order.page = std::make_unique<wire::MirrorPageT>(*page);
        wire::MakeT nameless;
        nameless.parent = kRoot;
        nameless.mode = S_IFREG | 0600;
        nameless.nameless = true;
        order.scratch = Machine::made(target.mutate(nameless));
        order.verb = MirrorVerb::base;
        REQUIRE((page->bytes == 0 || target.step(order) == Errc::ok));
        for (uint32_t i = 0; i < page->pieces.size(); ++i) {
            const wire::MirrorPieceT& piece = *page->pieces[i];
            if (piece.length == 0) continue;
            const std::string label =
                source.label(source.pieces(next.to, piece.ino, piece.index, 1).at(0)->chunk);
            target.labels[target.allocate(order.scratch, i, 1).grants.at(0)->chunk] = label;
        }
        order.verb = MirrorVerb::stage;
        REQUIRE(target.step(order) == Errc::ok);
        CHECK(target.step(order) == Errc::conflict);  // of a second program
        taken[MirrorVerb::stage] += order.number > 0 ? 1 : 0;
        wire::ApplyFreeOrphansT closed;
        closed.inodes = {order.scratch};
        target.command(closed);
    }

    void shows_common(ModelSite& site, uint64_t view) {
        const std::string &was = cuts_[site.sm->mirror().common.taken_ns()], is = site.text(view);
        if (was != is)
            wrong_ = fmt::format("{} should show\n{}\nand shows\n{}", site.name, was, is);
    }
    void look(ModelSite& site, bool at_all) {
        const wire::MirrorStateT mirror = site.sm->mirror();
        const uint64_t common = mirror.common.snapshot();
        const bool is_new = std::exchange(seen_[&site == &sites_[1]], common) != common;
        if (common == 0 || !(is_new || at_all)) return;
        shows_common(site, common);  // M2, M4
        if (mirror.role == MirrorRole::following && !site.applies() &&
            mirror.pending.snapshot() == 0)
            shows_common(site, wire::kLiveView);
        for (const std::string& broken : site.sm->check_invariants()) wrong_ = broken;
    }

    Prng prng_;
    std::array<ModelSite, 2> sites_;
    std::map<Nanos, std::string> cuts_;
    std::array<uint64_t, 2> seen_ = {};
    bool is_line_up_ = true;
    std::string wrong_;
};

TEST_CASE("mirror model: the site that follows shows one cut, whatever happens") {
    const char* more = std::getenv("LUMEO_MODEL_SEEDS");
    std::map<MirrorVerb, int> taken;
    for (uint64_t seed = 0; seed < (more ? std::stoull(more) : 3); ++seed) {
        CAPTURE(seed);
        TwoSites sites(seed);
        REQUIRE(sites.run(800) == "");
        for (const auto& [verb, count] : sites.taken) taken[verb] += count;
    }
    using enum MirrorVerb;
    for (MirrorVerb verb :
         {cut, settle, fence, yield, promote, depose, stage, force, rejoin, give_up}) {
        MESSAGE(std::string(wire::EnumNameMirrorVerb(verb)), ": ", taken[verb]);
        CHECK(taken[verb] > 0);
    }
}

TEST_CASE("mirror model: the usage of owners is exact at both sites (I22)") {
    TwoSites sites(1);
    sites.count_owners();
    CHECK(sites.run(800) == "");
    CHECK(sites.taken[MirrorVerb::stage] > 0);
}

TEST_CASE("mirror: a site that is put back to before a planned change is deposed") {
    const mirror::Move next = TwoSites(1).put_back();
    CHECK(next.order.verb == MirrorVerb::depose);
    CHECK(next.at == 0);
}

TEST_CASE("mirror: a loss mark reaches a site whose format has it") {
    CHECK((TwoSites(1).mirror_loss_mark(4) & InodeFlags::kLostData) != 0);
    CHECK((TwoSites(1).mirror_loss_mark(3) & InodeFlags::kLostData) == 0);
}

TEST_CASE("mirror: the difference costs what has changed, not what is there") {
    Trees fs;
    const uint64_t large = fs.dir(kRoot, "large"), other = fs.dir(kRoot, "other");
    for (int i = 0; i < 3'000; ++i) fs.file(large, std::to_string(i));
    const uint64_t before = fs.take(kRoot, "before").changes;
    fs.unlink(large, "7");
    fs.file(large, "new");
    fs.rename(kRoot, "large", other, "moved");
    const uint64_t after = fs.take(kRoot, "after").changes, read = fs.sm->rows_read();
    const auto page = fs.sm->difference(before, after, {});
    CHECK(!page->rest);
    CHECK(page->inodes.size() == 5);
    CHECK(page->names.size() == 4);
    CHECK(fs.sm->rows_read() - read < 200);
}

#if LUMEO_PLANTED_BUGS
TEST_CASE("mirror model: it catches what was planted") {
    for (const char* bug : {"ns.mirror_promoted_half_way", "ns.mirror_promotion_drops_cut"}) {
        set_planted_bug(bug);
        uint64_t seed = 0;
        while (seed < 50 && TwoSites(seed).run(800).empty()) ++seed;
        set_planted_bug(nullptr);
        MESSAGE(std::string(bug), " is caught by seed ", seed);
        CHECK(seed < 50);
    }
}
#endif

}  // namespace
}  // namespace lumeofs::metad
