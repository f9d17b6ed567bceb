// SPDX-License-Identifier: Apache-2.0
#include "mirror/line.h"

namespace lumeofs::mirror {
namespace {

// All of it must cross the line within kRpcTimeout, or it is asked for again.
constexpr uint64_t kBytesUnderWay = 2 << 20;
constexpr uint64_t kLeastBytesOfJob = 32 << 10;
constexpr Nanos kPatience = 60 * kSecond;  // a cut may wait for a mount that stands still
constexpr Nanos kPatienceIfDown = 10 * kSecond;
// One metad may lag behind a new key. The others, and a second try, answer within this time.
constexpr Nanos kPatienceIfRefused = kBeat + kBeat / 2;

template <typename T>
Result<T> naming(const Site& site, Result<T> result) {
    if (result || result.code() == Errc::timedout) return result;
    return Status(result.code(), site.name() + ": " + words_of(result.status()));
}

}  // namespace

struct Line::Running : std::enable_shared_from_this<Running> {
    Running(Line& of, std::vector<Job> all, StatusDone then)
        : line(of), jobs(std::move(all)), done(std::move(then)) {}

    void go_on() {
        while (status.is_ok() && next < jobs.size() && under_way < kBytesUnderWay) {
            const uint64_t bytes = std::max(jobs[next].bytes, kLeastBytesOfJob);
            under_way += bytes;
            jobs[next++].start([self = shared_from_this(), bytes](const Status& ended) {
                self->line.loop.post([=] { self->end(bytes, ended); });
            });
        }
        if (under_way == 0) finish(status);
    }
    void end(uint64_t bytes, const Status& ended) {
        if (!done) return;
        under_way -= bytes;
        answered = line.loop.now();
        if (status.is_ok()) status = ended;
        go_on();
    }
    void watch() {
        const Site* down = !line.away.is_up()   ? &line.away
                           : !line.home.is_up() ? &line.home
                                                : nullptr;
        // An fsync across a slow link makes progress long before it is answered.
        const uint64_t dirty = down ? 0 : line.away.vfs().status().dirty_bytes;
        if (dirty < std::exchange(dirty_away, dirty) && !down) answered = line.loop.now();
        if (line.loop.now() - answered < (down ? kPatienceIfDown : kPatience)) {
            timer = line.loop.after(kSecond, [self = shared_from_this()] { self->watch(); });
            return;
        }
        const Status why(Errc::timedout,
                         down ? down->why_down() : "a request received no response for a minute");
        line.home.restart();
        line.away.restart();
        finish(why);
    }
    void finish(const Status& result) {
        line.loop.cancel(timer);
        std::exchange(done, nullptr)(result);
    }

    Line& line;
    const std::vector<Job> jobs;
    StatusDone done;
    size_t next = 0;
    uint64_t under_way = 0;
    Status status;
    uint64_t dirty_away = 0;
    Nanos answered = line.loop.now();
    TimerId timer = {};
};

void Line::on_loop(const Task& task) {
    await_([&](const Task& done) { task(), done(); });
}

Status Line::run(std::vector<Job> jobs) {
    Status result;
    await_([&](const Task& done) {
        const auto running =
            std::make_shared<Running>(*this, std::move(jobs), [&result, done](const Status& ended) {
                result = ended, done();
            });
        running->watch();
        running->go_on();
    });
    return result;
}

void Line::close(Site& site, client::HandleId handle) {
    ignore(run({{0, [&](StatusDone done) { site.vfs().release(handle, std::move(done)); }}}),
           "errors of data come with fsync");
}

void Line::pause(Nanos time) {
    await_([&](const Task& done) { loop.after(time, done); });
}

Status Line::wait_until_up(Site& site, Nanos patience) {
    Nanos unrefused_at = loop.now();
    for (const Nanos until = loop.now() + patience;; pause(kRaftTick)) {
        Status status;
        on_loop([&] {
            status = site.is_up() ? Status() : Status(Errc::timedout, site.why_down());
            if (!site.refuses()) unrefused_at = loop.now();
        });
        if (status.is_ok() || loop.now() >= std::min(until, unrefused_at + kPatienceIfRefused))
            return status;
    }
}

Result<wire::MirrorViewT> Line::view(Site& site) {
    return naming(site, wait<wire::MirrorViewT>([&](auto done) { site.view({}, done); }));
}

Result<wire::MirrorStateT> Line::step(Site& site, const wire::MirrorOrderT& order) {
    return naming(site, wait<wire::MirrorStateT>([&](auto done) { site.step(order, done); }));
}

Status Line::walk(Site& site,
                  wire::MirrorQuestionT question,
                  const std::function<Status(wire::MirrorPageT&)>& take) {
    do {
        LFS_ASSIGN(
            wire::MirrorPageT page,
            naming(site, wait<wire::MirrorPageT>([&](auto done) { site.page(question, done); })));
        question.walk = page.rest ? std::make_unique<wire::MirrorWalkT>(*page.rest) : nullptr;
        LFS_TRY(take(page));
    } while (question.walk);
    return {};
}

}  // namespace lumeofs::mirror
