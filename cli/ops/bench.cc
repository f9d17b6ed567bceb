// SPDX-License-Identifier: Apache-2.0
// `lumeofs bench`: runs fsbench in a directory, and explains its figures.
#include <absl/cleanup/cleanup.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/text.h"
#include "common/env/subprocess.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

struct BenchRow {
    std::string_view workload;  // of fsbench
    std::string_view title, limit;
};

constexpr BenchRow kBenchRows[] = {
    {"seq_write_1s", "Write a large file, and sync it", "network and disks, for all replicas"},
    {"seq_write_4s", "... four at once", "the same, on more disks"},
    {"seq_read_cold_1s", "Read it past the caches", "one request at a time, without read-ahead"},
    {"seq_read_cold_4s", "... four at once", "network and disks"},
    {"seq_read_warm_1s", "Read it through the caches", "memory, or else network and disks"},
    {"rand_read_4k_cold_1t", "Read 4 KiB past the caches", "one round trip and one disk read"},
    {"append_fsync_4k", "Append 4 KiB, and sync it", "the chunkds' disks, then a commit"},
    {"small_write_1t", "Write 4 KiB files, new directory", "this host's processor"},
    {"small_write_fsync_1t", "... and sync each", "commits"},
    {"existing_create", "Write 4 KiB files, old directory", "commits"},
    {"existing_rename", "Rename files there", "one commit"},
    {"existing_rename_16t", "... 16 at once", "the leader's processor and disk"},
};

std::string bench_text(const Json& answer) {
    Rows rows = {{"WORKLOAD", "RATE", "MEDIAN", "USUALLY LIMITED BY"}};
    std::map<std::string, Json, std::less<>> results;
    for (const Json& one : answer["items"].items()) results[one["w"].text()] = one;
    for (const BenchRow& row : kBenchRows) {
        const auto found = results.find(row.workload);
        if (found == results.end()) continue;
        const Json& one = found->second;
        const bool is_stream = one["unit"].text() == "MB/s";
        rows.push_back({std::string(row.title),
                        format("{:.0f} {}", one["value"].real(), one["unit"].text()),
                        is_stream ? "" : format("{:.2f} ms", one["p50_us"].real() / 1000),
                        std::string(row.limit)});
    }
    return table_text(rows) +
           "\nA commit reaches the disks of most metads. Faster disks for them, or a shorter "
           "network\n"
           "path, shorten it. Parallel programs share commits, and a new directory needs few.\n";
}

// The trash would keep the data of the large files.
void empty_bench_directory(const std::string& directory) {
    namespace fs = std::filesystem;
    std::error_code error, ignored;
    for (fs::recursive_directory_iterator at(directory, error), end; !error && at != end;
         at.increment(error)) {
        if (fs::is_regular_file(at->symlink_status(ignored)) && at->file_size(ignored) > (1 << 20))
            fs::resize_file(at->path(), 0, ignored);
    }
    for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error))
        fs::remove_all(at->path(), ignored);
}

// Its lines of JSON. A signal ends it, but not this process, which has to remove the files.
Result<std::string> run_fsbench(const std::string& directory) {
    const int output = memfd_create("fsbench", MFD_CLOEXEC);
    if (output < 0) return Status(Errc::io, std::strerror(errno));
    const absl::Cleanup close_output = [output] { close(output); };
    std::string program = own_directory() + "/../libexec/lumeofs/fsbench";
    if (access(program.c_str(), X_OK) != 0) program = own_directory() + "/fsbench";
    if (access(program.c_str(), X_OK) != 0) return program_missing("fsbench", "lumeofs-common");

    sigset_t awaited, before;
    sigemptyset(&awaited);
    std::signal(SIGCHLD, SIG_DFL);
    for (const int number : {SIGCHLD, SIGHUP, SIGINT, SIGTERM}) {
        struct sigaction action = {};
        sigaction(number, nullptr, &action);
        if (action.sa_handler != SIG_IGN) sigaddset(&awaited, number);
    }
    pthread_sigmask(SIG_BLOCK, &awaited, &before);
    const absl::Cleanup unblock = [&before] { pthread_sigmask(SIG_SETMASK, &before, nullptr); };
    LFS_ASSIGN(const pid_t child,
               start_subprocess({.arguments = {program, "--brief", "--keep", directory},
                                 .descriptors = {{STDOUT_FILENO, output}}}));
    int status = 0;
    bool is_interrupted = false;
    while (waitpid(child, &status, WNOHANG) == 0) {
        const int number = sigwaitinfo(&awaited, nullptr);
        if (number < 0 || number == SIGCHLD) continue;
        is_interrupted = true;
        kill(child, SIGKILL);
    }
    if (is_interrupted) return Status(Errc::canceled, "interrupted");
    if (status != 0) return Status(Errc::io, "the workloads did not finish");
    return read_whole_file(format("/proc/self/fd/{}", output));
}

// The owner of the parent could put a link in its place, so the name is used only this once.
Result<std::string> run_in_directory(const std::string& directory) {
    const int fd = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) return Status(Errc::io, directory + ": " + std::strerror(errno));
    const absl::Cleanup close_directory = [fd] { close(fd); };
    struct stat found = {};
    if (fstat(fd, &found) != 0 || found.st_uid != geteuid() || (found.st_mode & 022) != 0)
        return Status(Errc::perm, "another user owns what it creates there; run it as that user");
    const std::string held = format("/proc/{}/fd/{}", getpid(), fd);
    Result<std::string> lines = run_fsbench(held);
    empty_bench_directory(held);
    return lines;
}

}  // namespace

int measure_mount(Call& call) {
    const std::string place = call["mounted"].text();
    std::string directory = place + "/lumeofs-bench.XXXXXX";
    if (directory.starts_with('-')) directory.insert(0, "./");
    if (place.empty() || mkdtemp(directory.data()) == nullptr) {
        const char* why = std::strerror(place.empty() ? ENOENT : errno);
        return call.complain(
            api_error(400, "bad_request", format("cannot write in '{}': {}", place, why)));
    }
    if (!call.as_json()) std::fputs("lumeofs: measuring, for about a minute\n", stderr);
    const Result<std::string> lines = run_in_directory(directory);
    if (rmdir(directory.c_str()) != 0) {
        const std::string text = format("cannot remove {}: {}", directory, std::strerror(errno));
        std::fprintf(stderr, "lumeofs: %s\n", printable(text).c_str());
    }
    if (!lines)
        return call.complain(api_error(409, "conflict", std::string(lines.status().text())));

    std::vector<Json> items;
    for (std::string_view rest = *lines; !rest.empty();) {
        const Json one = Json::parse(take_until(rest, '\n'));
        if (const uint64_t errors = one["errors"].number(); errors > 0) {
            return call.complain(api_error(
                409,
                "conflict",
                format("{} operations of {} failed or read wrong data; it needs 512 MiB of space",
                       errors,
                       one["w"].text()),
                "lumeofs status"));
        }
        items.push_back(one);
    }
    return call.tell(api_list(items), bench_text);
}

}  // namespace lumeofs::cli
