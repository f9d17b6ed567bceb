// SPDX-License-Identifier: Apache-2.0
#include "client/names/lock_files.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

constexpr size_t kSeriesConfirmed = 4;  // at the start of a series
constexpr size_t kSeriesRemembered = 16;
constexpr Nanos kSeriesGap = kSecond;
constexpr size_t kSeriesMax = 1'024;  // then all start again

// The name that the operation adds, if it fails when that name exists.
std::optional<std::pair<InodeId, std::string>> exclusive_name(const wire::MutationOpUnion& op) {
    if (const auto* make = op.AsMake(); make && make->exclusive)
        return std::pair(InodeId{make->parent}, make->name);
    if (const auto* link = op.AsLink()) return std::pair(InodeId{link->new_parent}, link->new_name);
    if (const auto* move = op.AsRename(); move && (move->flags & wire::kRenameNoReplace) != 0)
        return std::pair(InodeId{move->new_parent}, move->new_name);
    return std::nullopt;
}

bool has_lock_word(const std::string& name) {
    constexpr std::array<std::string_view, 6> kWords{
        "lock", "lockfile", "lockdir", "lck", "claim", "pid"};
    std::string word;
    for (const char c : name + ".") {
        const auto lower = static_cast<char>(c | 0x20);
        if (lower >= 'a' && lower <= 'z') {
            word += lower;
        } else if (std::ranges::count(kWords, std::exchange(word, {})) > 0) {
            return true;
        }
    }
    return false;
}

}  // namespace

bool LockFiles::is_lock(const wire::MutationOpUnion& op, const Caller& caller, Nanos now) {
    auto name = exclusive_name(op);
    if (!name || planted_bug("client.lock_file_logged")) return false;
    if (has_lock_word(name->second)) return true;
    if (by_thread_.size() >= kSeriesMax) by_thread_.clear();
    if (by_directory_.size() >= kSeriesMax) by_directory_.clear();
    const bool of_thread = continues(by_thread_[caller.pid], *name, now);
    const bool of_directory = continues(by_directory_[{name->first, caller.uid}], *name, now);
    return !of_thread && !of_directory;
}

bool LockFiles::continues(Series& series,
                          const std::pair<InodeId, std::string>& name,
                          Nanos now) const {
    if (now - std::exchange(series.last, now) > kSeriesGap + waited_) series.names.clear();
    if (std::ranges::count(series.names, name) > 0) return false;
    series.names.push_back(name);
    if (series.names.size() > kSeriesRemembered) series.names.pop_front();
    return series.names.size() > kSeriesConfirmed;
}

}  // namespace lumeofs::client
