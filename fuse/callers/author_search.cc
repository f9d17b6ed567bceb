// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/author_search.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <unordered_set>

#include "fuse/callers/control_groups.h"
#include "fuse/callers/pidfd.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kSearchPausePerWork = 50;
constexpr Nanos kSearchPauseMax = 30 * kSecond;
constexpr size_t kSightingsKept = 1'024;
constexpr int kNewThreadsFollowed = 100'000;

// Any other error leaves open whether the thread exists.
bool means_ended(int error) { return error == ENOENT || error == ESRCH; }

// Is /proc that of our PID namespace, and without hidepid?
bool proc_shows_namespace() {
    std::error_code missing;
    return std::filesystem::read_symlink("/proc/self", missing) == std::to_string(getpid()) &&
           std::ifstream("/proc/1/status").good();
}

bool is_in_first_pid_namespace() {
    constexpr ino_t kFirst = 0xEFFFFFFC;  // PROC_PID_INIT_INO
    struct stat ours = {};
    return stat("/proc/self/ns/pid", &ours) == 0 && ours.st_ino == kFirst;
}

// The number that our namespace has given out last, or 0. Containers may emulate loadavg.
pid_t newest_pid() {
    pid_t newest = 0;
    if (std::ifstream("/proc/sys/kernel/ns_last_pid") >> newest) return newest;
    std::string skipped;
    std::ifstream("/proc/loadavg") >> skipped >> skipped >> skipped >> skipped >> newest;
    return newest;
}

// One search, on the side thread.
class AuthorScan {
public:
    AuthorScan(AuthorSearch::Sightings* authors, pid_t guard) : authors_(*authors), guard_(guard) {
        for (const auto& [author, last] : authors_) {
            // Callers of other namespaces have no group.
            if (author.group != 0 || sees_host_) missing_.insert(author);
        }
    }

    // Updates the sightings, and erases the authors who have left.
    void run() {
        for (const auto& [author, last] : authors_) examine(last.thread);
        const pid_t newest = newest_pid();
        // A fork that has its number, but is not listed yet, ends before its parent does.
        examine_listed();
        examine_listed();
        examine_newer_than(newest);
        for (const client::Author& author : missing_) {
            if (is_complete_ && (sees_host_ || !may_have_hidden_threads(author.group)))
                authors_.erase(author);
        }
    }

private:
    std::vector<pid_t> numbers_in(const std::string& directory) {
        std::vector<pid_t> numbers;
        if (missing_.empty()) return numbers;
        std::error_code failure;
        std::filesystem::directory_iterator at(directory, failure);
        for (; !failure && at != std::filesystem::directory_iterator(); at.increment(failure)) {
            const long number = std::strtol(at->path().filename().c_str(), nullptr, 10);
            if (number > 0) numbers.push_back(static_cast<pid_t>(number));
        }
        if (failure && !means_ended(failure.value())) is_complete_ = false;
        return numbers;
    }

    void examine_listed() {
        for (const pid_t process : numbers_in("/proc")) {
            for (const pid_t thread : numbers_in("/proc/" + std::to_string(process) + "/task")) {
                if (examined_.insert(thread).second) examine(thread);
            }
        }
    }

    // If the numbers start again from the lowest, the next search decides.
    void examine_newer_than(pid_t thread) {
        const pid_t limit = thread + kNewThreadsFollowed;
        for (pid_t newest = 0; !missing_.empty() && is_complete_;) {
            newest = newest_pid();
            is_complete_ = thread > 0 && newest >= thread && newest < limit;
            if (!is_complete_ || newest == thread) return;
            while (thread < newest) examine(++thread);
        }
    }

    // Its real, effective, saved and file system user. Nothing: it does not count.
    std::optional<std::array<uid_t, 4>> users_of(pid_t thread) {
        const std::string path = "/proc/" + std::to_string(thread) + "/status";
        const OwnedFd status(open(path.c_str(), O_RDONLY | O_CLOEXEC));
        std::string text(1'024, '\0');  // these fields come first
        const ssize_t size = status ? read(status.get(), text.data(), text.size()) : -1;
        if (size < 0 && means_ended(errno)) return std::nullopt;
        // The kernel escapes newlines in the command's name.
        const auto field = [&text](const std::string& name) {
            const size_t at = text.find("\n" + name);
            return std::istringstream(at == text.npos ? "" : text.substr(at + 1 + name.size()));
        };
        char state = 0;
        pid_t process = 0;
        std::array<uid_t, 4> users = {};
        if (!(field("State:") >> state) || !(field("Tgid:") >> process) ||
            !(field("Uid:") >> users[0] >> users[1] >> users[2] >> users[3])) {
            is_complete_ = false;
            return std::nullopt;
        }
        const bool counts =
            state != 'Z' && state != 'X' && process != getpid() && process != guard_;
        return counts ? std::optional(users) : std::nullopt;
    }

    // A thread whose group is not known may be in any.
    void examine(pid_t thread) {
        if (thread <= 0 || missing_.empty()) return;
        std::optional<uint64_t> group;
        if (missing_.rbegin()->group != 0) {
            group = group_id_by_pidfd(open_thread_pidfd(thread));
            if (!group) group = group_id_by_path(thread);
        }
        const auto may_be_in_group = [&group](const client::Author& author) {
            return author.group == 0 || !group || group == author.group;
        };
        if (std::ranges::none_of(missing_, may_be_in_group)) return;
        const std::optional<std::array<uid_t, 4>> users = users_of(thread);
        std::erase_if(missing_, [&](const client::Author& author) {
            if (!users || !may_be_in_group(author)) return false;
            const bool binds_group = author.uid == 0 && author.group != 0;
            if (!binds_group && std::ranges::count(*users, author.uid) == 0) return false;
            AuthorSearch::Sighting& last = authors_.at(author);
            last.thread = thread;
            if (author.group != 0 && group && last.group.empty())
                last.group = group_path_of(thread).value_or("");
            return true;
        });
    }

    AuthorSearch::Sightings& authors_;
    const pid_t guard_;
    const bool sees_host_ = is_in_first_pid_namespace();
    std::set<client::Author> missing_;  // those with a group come last
    std::unordered_set<pid_t> examined_;
    bool is_complete_ = true;
};

}  // namespace

// A reader of /proc may wait for this mount (process_probe.h), so the exit does not wait for it.
AuthorSearch::AuthorSearch(Loop& loop, pid_t guard)
    : loop_(loop), guard_(guard), reader_(make_io_threads(loop, 1)) {
    reader_->limit_waits(kSecond, nullptr);
}

void AuthorSearch::operator()(client::Author author, Answer done) {
    waiting_.emplace_back(author, std::move(done));
    if (!is_busy_) start();
}

void AuthorSearch::start() {
    is_busy_ = !waiting_.empty();
    if (!is_busy_) return;
    if (last_seen_.size() > kSightingsKept) last_seen_.clear();
    const auto present = std::make_shared<Sightings>();
    for (const auto& [author, done] : waiting_) (*present)[author] = last_seen_[author];
    const auto search = [present, guard = guard_] {
        if (proc_shows_namespace()) AuthorScan(present.get(), guard).run();
        return false;
    };
    const Nanos began = loop_.now();
    reader_->run(search, [this, present, began, asked = std::exchange(waiting_, {})] {
        const Nanos pause = std::min((loop_.now() - began) * kSearchPausePerWork, kSearchPauseMax);
        pause_.start(pause, [this] { start(); });
        for (const auto& [author, done] : asked) {
            const auto found = present->find(author);
            const bool has_left = found == present->end();
            last_seen_[author] = has_left ? Sighting() : found->second;
            done(has_left ? std::nullopt : std::optional(found->second.group));
        }
    });
}

}  // namespace lumeofs::fusefs
