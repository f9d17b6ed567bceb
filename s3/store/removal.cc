// SPDX-License-Identifier: Apache-2.0
// Removes objects, and then the implicit directories that they leave empty. An empty directory
// from a mount also takes its empty parents along, or each would be listed as a key in its turn.
// Parallel removals share their round trips and the leader's syncs.
#include <algorithm>
#include <atomic>
#include <map>
#include <semaphore>
#include <thread>

#include "s3/store/key_path.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {
namespace {

constexpr size_t kThreadsPerCallMax = 32, kItemsPerThreadMin = 4;
std::counting_semaphore<> g_removal_threads{128};

// The calling thread takes part, so the work goes on when other calls have all further threads.
void in_parallel(const std::vector<size_t>& items, const std::function<void(size_t)>& work) {
    std::atomic<size_t> next = 0;
    const auto run = [&] {
        for (size_t at = next++; at < items.size(); at = next++) work(items[at]);
    };
    const size_t wanted = std::min(items.size() / kItemsPerThreadMin, kThreadsPerCallMax);
    std::vector<std::jthread> threads;
    while (threads.size() < wanted && g_removal_threads.try_acquire()) {
        threads.emplace_back([&run] {
            run();
            g_removal_threads.release();
        });
    }
    run();
}

}  // namespace

Status Store::remove(const std::string& bucket,
                     const std::string& key,
                     const Condition& condition) const {
    return remove_all(bucket, {{key, condition}}).front();
}

std::vector<Status> Store::remove_all(const std::string& bucket,
                                      const std::vector<Removal>& removals) const {
    std::vector<Status> results(removals.size());
    std::vector<Parents> parents(removals.size(), Parents::implicit);
    // During an outage, each further key would wait for its own timeout.
    std::atomic<bool> has_timed_out = false;
    const auto with_path = [&](size_t at, const std::function<Status(KeyPath&)>& step) -> Status {
        if (has_timed_out) return Status(Errc::timedout);
        LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, removals[at].key));
        Status status = step(path);
        if (status.code() == Errc::timedout) has_timed_out = true;
        return status;
    };
    // Files go first, and directories after those below them.
    std::map<ptrdiff_t, std::vector<size_t>, std::greater<>> rounds;
    for (size_t at = 0; at < removals.size(); ++at) {
        const std::string& key = removals[at].key;
        rounds[key.ends_with('/') ? std::ranges::count(key, '/') : PTRDIFF_MAX].push_back(at);
    }
    for (const auto& [depth, round] : rounds) {
        in_parallel(round, [&](size_t at) {
            results[at] = with_path(at, [&](KeyPath& path) {
                Status status = path.remove(removals[at].condition);
                if (path.has_removed_unlabelled_directory()) parents[at] = Parents::also_unlabelled;
                return status;
            });
        });
        std::map<std::string_view, size_t> by_parent;
        for (const size_t at : round) {
            const std::string_view key = removals[at].key;
            const size_t slash = key.rfind('/', key.size() - 2);
            if (!results[at].is_ok() || slash == key.npos) continue;
            size_t& chosen = by_parent.try_emplace(key.substr(0, slash), at).first->second;
            if (parents[at] == Parents::also_unlabelled) chosen = at;
        }
        std::vector<size_t> one_of_each;
        one_of_each.reserve(by_parent.size());
        for (const auto& [parent, at] : by_parent) one_of_each.push_back(at);
        in_parallel(one_of_each, [&](size_t at) {
            const auto step = [&](KeyPath& path) { return path.remove_empty_parents(parents[at]); };
            ignore(with_path(at, step), "the object itself is gone");
        });
    }
    return results;
}

}  // namespace lumeofs::s3::store
