// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/tree_scan.h"

#include <sys/stat.h>

#include <sstream>

#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kScanTimePerRequest = kSecond / 2;
constexpr Nanos kScanRest = 200 * kMicrosecond;  // between steps, for the requests of programs
constexpr size_t kLeasesFlushedPerStep = 200;

struct TreeFlush : std::enable_shared_from_this<TreeFlush> {
    void step(Leader& leader) {
        const auto self = shared_from_this();
        std::map<InodeId, bool> known;
        for (size_t i = 0; i < kLeasesFlushedPerStep && !left.empty(); ++i, left.pop_back()) {
            if (!leader.state.is_below(left.back(), top, &known)) continue;
            ++awaited;
            leader.clients.leases.claim(
                {}, left.back(), Claim::flush, leader.loop.now(), leader.guarded([self, &leader] {
                    self->count_down(leader);
                }));
        }
        if (left.empty()) return count_down(leader);
        leader.loop.after(kScanRest, leader.guarded([self, &leader] { self->step(leader); }));
    }
    void count_down(Leader& leader) {
        if (--awaited == 0) leader.loop.post(leader.guarded(then));
    }

    InodeId top;
    std::vector<InodeId> left;
    size_t awaited = 1;
    Task then;
};

void flush_tree(Leader& leader, InodeId top, Task then) {
    const auto flush = std::make_shared<TreeFlush>();
    flush->top = top;
    flush->left = leader.clients.leases.written();
    flush->then = std::move(then);
    flush->step(leader);
}

void scan_until(Leader& leader, Nanos end, const ScanStep& step, const Task& answer) {
    const Task again = leader.guarded([=, &leader] { scan_until(leader, end, step, answer); });
    const std::optional<bool> has_more = step(again);
    if (!has_more) return;
    if (!*has_more || leader.loop.now() >= end) return answer();
    leader.loop.after(kScanRest, again);
}

}  // namespace

std::string cursor_text(const std::vector<uint64_t>& numbers) {
    return fmt::format("{}", fmt::join(numbers, "-"));
}

Status bad_cursor() {
    return Status(Errc::inval, "after must be the `next` value of the previous response");
}

Result<std::vector<uint64_t>> cursor_in(const ApiRequest& request) {
    std::vector<uint64_t> numbers;
    std::istringstream parts(request.arguments["after"].text());
    for (std::string part; std::getline(parts, part, '-');) {
        const std::optional<uint64_t> number = parse_number(part);
        if (!number || *number > INT64_MAX) return bad_cursor();
        numbers.push_back(*number);
    }
    return numbers;
}

void with_scanned_directory(
    Office& at, const ApiRequest& request, bool flushes, const ApiDone& done, const Found& then) {
    with_path(at, request, done, [=, &leader = at.leader](InodeId dir, const std::string& path) {
        if (!S_ISDIR(leader.state.inode(dir).value_or(wire::AttrT()).mode))
            return done(api_error(Status(Errc::inval, path + " is not a directory")));
        if (!flushes) return then(dir, path);
        // Twice: the name logs bring new files, whose data is still buffered.
        flush_tree(
            leader, dir, [=, &leader] { flush_tree(leader, dir, [=] { then(dir, path); }); });
    });
}

void scan_in_steps(Leader& leader, ScanStep step, Task answer) {
    scan_until(leader, leader.loop.now() + kScanTimePerRequest, step, answer);
}

}  // namespace lumeofs::metad
