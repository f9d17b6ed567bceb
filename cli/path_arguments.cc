// SPDX-License-Identifier: Apache-2.0
#include "cli/path_arguments.h"

#include <algorithm>

#include "cli/ops/ops.h"
#include "cli/transfer.h"

namespace lumeofs::cli {
namespace {

bool runs_one_of(const Arguments& typed, std::initializer_list<Run*> runs) {
    return std::ranges::count(runs, typed.command->run) != 0;
}

bool omits_all(const Arguments& typed, std::initializer_list<const char*> keys) {
    return std::ranges::all_of(keys, [&](const char* key) { return typed.given[key].is_null(); });
}

bool only_reads(const Arguments& typed) {
    if (runs_one_of(typed, {keep_trash, schedule_snapshots}))
        return omits_all(typed, {"keep", "every", "end"});
    return runs_one_of(typed, {list_directory, print_file, show_file, verify, show_sums}) ||
           runs_one_of(typed, {show_largest, show_policy, list_quotas, report_usage}) ||
           runs_one_of(typed, {list_snapshots, compare_snapshots, list_trash, list_locks}) ||
           runs_one_of(typed, {list_versions, list_changes});
}

// In a mount, `ls` must show the files that `rm` would delete.
bool defaults_to_working_directory(const Arguments& typed) {
    return runs_one_of(typed, {list_directory, upload, show_largest}) &&
           omits_all(typed, {"remote", "metads", "dir", "volume"});
}

}  // namespace

PathEffect effect_of(const Arguments& typed) {
    if (only_reads(typed)) return PathEffect::reads;
    if (runs_one_of(typed, {download})) return PathEffect::downloads;
    if (runs_one_of(typed, {upload, clone_file})) return PathEffect::changes;
    return typed.given["recursive"].flag() || runs_one_of(typed, {purge_trash, roll_back_snapshot})
               ? PathEffect::destroys
               : PathEffect::changes;
}

std::vector<std::string> path_arguments(const Arguments& typed) {
    std::vector<std::string> keys;
    if (runs_one_of(typed, {extract_backup})) return keys;
    if (defaults_to_working_directory(typed)) keys.emplace_back("remote");
    for (const Parameter& one : parameters_of(*typed.command)) {
        if (!one.word->is_path || typed.given[one.key].is_null()) continue;
        const std::string &key = one.key, value = typed.given[key].text();
        const bool is_inode =
            (key == "file" || key == "locked") &&
            parse_number(value.substr(key == "locked" && value.starts_with("inode ") ? 6 : 0));
        const bool is_local = key == "file" && !typed.given["remote"].is_null();
        if (!is_inode && !is_local) keys.push_back(key);
    }
    return keys;
}

bool lists_volume(const Arguments& typed) {
    return (runs_one_of(typed, {list_trash, list_quotas, list_snapshots, list_jobs, cancel_job}) ||
            runs_one_of(typed, {list_policies, keep_trash}) ||
            runs_one_of(typed, {list_changes, keep_changes, show_change_cursor})) &&
           omits_all(typed, {"remote", "metads", "dir"});
}

bool opens_session(const Arguments& typed) {
    return runs_one_of(typed, {upload, download, list_directory, print_file}) ||
           runs_one_of(typed, {clone_file, remove_file, change_owner}) ||
           (runs_one_of(typed, {verify}) && !typed.given["remote"].is_null());
}

bool names_trash_entries(const Arguments& typed) {
    return runs_one_of(typed,
                       {list_trash, restore_trash, purge_trash, list_versions, list_changes});
}

bool acts_on_links(const Arguments& typed) {
    return runs_one_of(typed, {remove_file, change_owner}) || names_trash_entries(typed);
}

bool creates_path(const Arguments& typed, const std::string& key) {
    return key == "clone" || key == "to" || runs_one_of(typed, {upload});
}

bool names_cluster(const Arguments& typed) { return !omits_all(typed, {"metads", "dir"}); }

std::string volume_name(const std::string& named) {
    return named.empty() ? std::string(kDefaultVolume) : named;
}

HostPath without_final_slash(const HostPath& path) {
    return path.has_filename() ? path : path.parent_path();
}

}  // namespace lumeofs::cli
