// SPDX-License-Identifier: Apache-2.0
// `lumeofs warmup`: fills, checks or empties the disk cache of a mount for a tree. It walks the
// tree as its user, and the mount moves the data (common/admin/mount_warmup.h).
#include <fcntl.h>
#include <sys/stat.h>

#include <atomic>
#include <cerrno>
#include <system_error>

#include "cli/ops/ops.h"
#include "cli/transfer_report.h"
#include "cli/worker_pool.h"
#include "common/admin/mount_warmup.h"

namespace lumeofs::cli {
namespace {

constexpr size_t kWarmupThreads = 16;
constexpr uint64_t kWarmupPart = kChunkSize;  // of a file, for one thread
// A mount keeps the write lease of a file for a moment after its close.
constexpr int kBusyTries = 4;
// A live upgrade closes the cache for a second or so.
constexpr int kClosedCacheTries = 25;
constexpr Nanos kWarmupPause = 200 * kMillisecond;
// The cache drops insertions while its queue is full.
constexpr int kFillTries = 4;

bool is_cache_error(int error) { return error == ENODEV || error == ENOSPC; }

int warmup_tries_for(int error) {
    return is_cache_error(error) ? kClosedCacheTries : error == EAGAIN ? kBusyTries : 1;
}

// One walk over the tree. The totals are complete when run() returns.
class WarmupPass {
public:
    WarmupPass(FileTree& tree, uint64_t action, TransferReport& report)
        : tree_(tree), action_(action), report_(report) {}

    void run(const TreeEntry& top) {
        WorkerPool pool(kWarmupThreads);
        visit(top, true, pool);
    }
    uint64_t cached() const { return cached_; }
    uint64_t missing() const { return missing_; }
    int cache_error() const { return cache_error_; }  // the errno that has stopped the walk, or 0

private:
    void visit(const TreeEntry& entry, bool is_top, WorkerPool& pool) {
        if (S_ISREG(entry.attr.mode)) {
            for (uint64_t at = 0; at < entry.attr.size && cache_error_ == 0; at += kWarmupPart)
                pool.run([this, entry, is_top, at] { warm_part(entry, is_top, at); });
            report_.file_done();
        }
        if (!S_ISDIR(entry.attr.mode)) return;
        const Result<std::vector<std::string>> names = tree_.list(entry);
        if (!names) return report_.failed(entry.path, names.status());
        for (const std::string& name : *names) {
            if (cache_error_ != 0) return;
            const TreePath place = place_in(entry, name);
            const Result<TreeEntry> child = tree_.find(place, false);
            if (!child) report_.failed(place.path, child.status());
            if (child && child->file_system == entry.file_system) visit(*child, false, pool);
        }
    }

    void warm_part(const TreeEntry& file, bool is_top, uint64_t start) {
        uint64_t at = start;
        int error = take_steps(file, is_top, &at, start + kWarmupPart);
        for (int tries = 1; tries < warmup_tries_for(error) && cache_error_ == 0; ++tries) {
            look_again_later(kWarmupPause);
            error = take_steps(file, is_top, &at, start + kWarmupPart);
        }
        if (is_cache_error(error)) cache_error_ = error;
        if (error == 0 || is_cache_error(error)) return;
        const std::string why = error == EAGAIN ? "the mount cannot cache it now"
                                                : std::generic_category().message(error);
        report_.problem(start == 0 ? format("{}: {}", file.path, why)
                                   : format("{} at {}: {}", file.path, size_text(start), why));
    }

    // Returns 0 or an errno. With O_DIRECT, the mount fetches no neighbouring files ahead.
    int take_steps(const TreeEntry& file, bool is_top, uint64_t* at, uint64_t end) {
        const int flags = O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC | (is_top ? 0 : O_NOFOLLOW);
        const int fd = open(file.path.c_str(), flags);
        if (fd < 0) return errno;
        // The path may lead elsewhere by now, where the ioctl has another meaning.
        struct stat info {};
        int error = fstat(fd, &info) == 0 ? 0 : errno;
        if (error == 0 && (!S_ISREG(info.st_mode) || info.st_dev != file.file_system))
            error = ESTALE;
        while (error == 0 && *at < end && cache_error_ == 0) {
            WarmupMessage step{action_, *at, end - *at};
            error = take_step(fd, &step);
            if (error != 0 || step.length == 0) break;
            *at += step.length;
            cached_ += step.cached;
            missing_ += step.missing;
            report_.copied(step.length, {});
        }
        close(fd);
        return error;
    }

    // A repetition asks only for the part that the reply has named.
    int take_step(int fd, WarmupMessage* step) const {
        for (int tries = 1;; ++tries) {
            if (ioctl(fd, kWarmupCommand, step) != 0) return errno;
            if (action_ != WarmupMessage::kFill || step->missing == 0 || tries == kFillTries)
                return 0;
            *step = {action_, step->offset, step->length};
        }
    }

    FileTree& tree_;
    const uint64_t action_;
    TransferReport& report_;
    std::atomic<uint64_t> cached_ = 0, missing_ = 0;
    std::atomic<int> cache_error_ = 0;
};

ApiAnswer ask_usable_cache(const std::string& path) {
    ApiAnswer answer = ask_disk_cache(path);
    if (!answer.is_ok() || answer.json["problem"].is_null()) return answer;
    return api_error(
        409,
        "conflict",
        format("the cache of {} does not work: {}", path, answer.json["problem"].text()));
}

}  // namespace

int warm_up(Call& call) {
    const std::string path = call["mounted"].text();
    if (call["check"].flag() && call["evict"].flag())
        return call.complain(api_error(400, "bad_request", "give either --check or --evict"));
    const uint64_t action = call["check"].flag()   ? WarmupMessage::kCheck
                            : call["evict"].flag() ? WarmupMessage::kEvict
                                                   : WarmupMessage::kFill;
    const std::unique_ptr<FileTree> tree = local_tree();
    const Result<TreeEntry> top = tree->find({path}, true);
    if (!top)
        return call.complain(api_error(404, "not_found", path + ": " + words_of(top.status())));
    const ApiAnswer before = ask_usable_cache(path);
    if (!before.is_ok()) return call.complain(before);

    TransferReport report(action == WarmupMessage::kFill    ? "warmup"
                          : action == WarmupMessage::kCheck ? "check"
                                                            : "evict");
    report.measure(*tree, path);
    WarmupPass pass(*tree, action, report);
    pass.run(*top);
    uint64_t cached = pass.cached();
    const uint64_t total = cached + pass.missing();
    const ApiAnswer after = ask_usable_cache(path);
    if (!after.is_ok()) report.problem(after.error_text());
    if (pass.cache_error() != 0) {
        report.problem(pass.cache_error() == ENOSPC
                           ? "stopped early: the cache's disk is nearly full"
                           : "stopped early: the cache takes no data");
        return report.finish(call.as_json());
    }
    if (action == WarmupMessage::kFill && pass.missing() > 0)
        report.problem(format("the cache did not store {}", size_text(pass.missing())));
    // The cache may have made room at the expense of this tree.
    if (action == WarmupMessage::kFill &&
        after.json["evicted_bytes"].number() != before.json["evicted_bytes"].number()) {
        TransferReport unreported("check");
        WarmupPass recount(*tree, WarmupMessage::kCheck, unreported);
        recount.run(*top);
        cached = std::min(recount.cached(), total);
    }
    const int status = report.finish(call.as_json(),
                                     {{"cached_bytes", cached}, {"missing_bytes", total - cached}});
    if (!call.as_json()) {
        print(format("cached: {} of {} ({} %), in a cache of {}\n",
                     size_text(cached),
                     size_text(total),
                     total == 0 ? 100 : cached * 100 / total,
                     size_text(before.json["size_bytes"].number())));
    }
    return action != WarmupMessage::kEvict && cached < total ? kExitTrouble : status;
}

}  // namespace lumeofs::cli
