// SPDX-License-Identifier: Apache-2.0
// `lumeofs warmup`: fills, checks or empties the disk cache of a mount for a tree. It walks the
// tree as its user, and the mount moves the data (common/admin/mount_warmup.h).
#include <fcntl.h>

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
constexpr Nanos kBusyPause = 200 * kMillisecond;

// One walk over the tree. The totals are complete when run() returns.
class WarmupPass {
public:
    WarmupPass(FileTree& tree, uint64_t action, TransferReport& report)
        : tree_(tree), action_(action), report_(report) {}

    void run(const TreeEntry& top) {
        WorkerPool pool(kWarmupThreads);
        visit(top, pool);
    }
    uint64_t cached() const { return cached_; }
    uint64_t missing() const { return missing_; }

private:
    void visit(const TreeEntry& entry, WorkerPool& pool) {
        if (S_ISREG(entry.attr.mode)) {
            for (uint64_t at = 0; at < entry.attr.size; at += kWarmupPart)
                pool.run([this, path = entry.path, at] { warm_part(path, at); });
            report_.file_done();
        }
        if (!S_ISDIR(entry.attr.mode)) return;
        const Result<std::vector<std::string>> names = tree_.list(entry);
        if (!names) return report_.failed(entry.path, names.status());
        for (const std::string& name : *names) {
            const TreePath place = place_in(entry, name);
            const Result<TreeEntry> child = tree_.find(place, false);
            if (!child) report_.failed(place.path, child.status());
            if (child && child->file_system == entry.file_system) visit(*child, pool);
        }
    }

    void warm_part(const std::string& path, uint64_t start) {
        uint64_t at = start;
        int error = take_steps(path, &at, start + kWarmupPart);
        for (int tries = 1; error == EBUSY && tries < kBusyTries; ++tries) {
            look_again_later(kBusyPause);
            error = take_steps(path, &at, start + kWarmupPart);
        }
        if (error == 0) return;
        const std::string why = error == EBUSY ? "it is being written, or its writer has crashed"
                                               : std::generic_category().message(error);
        report_.problem(start == 0 ? format("{}: {}", path, why)
                                   : format("{} at {}: {}", path, size_text(start), why));
    }

    // Returns 0 or an errno. With O_DIRECT, the mount fetches no neighbouring files ahead.
    int take_steps(const std::string& path, uint64_t* at, uint64_t end) {
        const int fd = open(path.c_str(), O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0) return errno;
        int error = 0;
        while (*at < end) {
            WarmupMessage step{action_, *at, end - *at};
            if (ioctl(fd, kWarmupCommand, &step) != 0) error = errno;
            if (error != 0 || step.length == 0) break;
            *at += step.length;
            cached_ += step.cached;
            missing_ += step.missing;
            report_.copied(step.length, {});
        }
        close(fd);
        return error;
    }

    FileTree& tree_;
    const uint64_t action_;
    TransferReport& report_;
    std::atomic<uint64_t> cached_ = 0, missing_ = 0;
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
