// SPDX-License-Identifier: Apache-2.0
#include "metad/history_file.h"

#include <fmt/format.h>

#include <cstdlib>
#include <utility>

#include "common/base/log.h"
#include "metad/consensus/founding.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kHistoryFileMax = 4096;

// The rest of the line that starts with `key`, or "".
std::string history_field(const std::string& text, const std::string& key) {
    const size_t line = text.find("\n" + key + " ");
    if (line == std::string::npos) return "";
    const size_t start = line + key.size() + 2;
    return text.substr(start, text.find('\n', start) - start);
}

consensus::Uuid group_named_in(const std::string& text) {
    const auto half = [&text](size_t at) -> uint64_t {
        return std::strtoull(text.substr(at, 16).c_str(), nullptr, 16);
    };
    const consensus::Uuid name =
        text.size() > 16 ? consensus::Uuid{half(0), half(16)} : consensus::Uuid();
    return name && text.starts_with(name.to_string() + "\n") ? name : consensus::kUnnamedCluster;
}

}  // namespace

std::string HistoryFile::key_mark() const {
    return config_.auth.key_file.empty() ? "" : config_.auth.key_file + ".used";
}

// The mount table would not do: a systemd unit adds bind mounts of its own.
bool HistoryFile::is_mount_point(const std::string& dir) const {
    const Result<DiskSpace> own = fs_.space(dir), above = fs_.space(parent_dir(dir));
    return own && above && own->file_system != above->file_system;
}

Status HistoryFile::load() {
    const std::string& path = config_.history_file;
    const auto exists = [this](const std::string& file) {
        return file.empty() ? Result<bool>(false) : fs_.exists(file);
    };
    LFS_ASSIGN(const bool has_record, exists(path));
    LFS_ASSIGN(const bool is_key_used, exists(key_mark()));
    if (is_key_used) known_ = consensus::kUnnamedCluster;
    if (has_record) {
        const Result<Bytes> bytes = read_file(fs_, path, kHistoryFileMax);
        text_ = bytes ? as_text(*bytes) : "";
        known_ = group_named_in(text_);
    }

    const auto found = consensus::load_identity(fs_, config_.data_dir + "/raft/identity");
    if (found.code() == Errc::noent && is_key_used && !has_record && config_.peers.size() == 1) {
        return Status(Errc::config,
                      fmt::format("{} is empty, but this key already belongs to a cluster ({}). Is "
                                  "its disk mounted? If there are other metads, list them all in "
                                  "\"peers\". For a new cluster, move {} away and run lumeofs init",
                                  config_.data_dir,
                                  key_mark(),
                                  parent_dir(key_mark())));
    }
    if (found) found_ = found->cluster;
    return {};
}

Status HistoryFile::check(StateMachine& state) const {
    if (!found_ || state.is_adopting()) return {};  // a restore is deliberate
    const auto wait = [&](std::string_view what) {
        return Status(Errc::again,
                      fmt::format("{} {}. Is its disk mounted? If the directory is the right one, "
                                  "delete {}",
                                  config_.data_dir,
                                  what,
                                  config_.history_file));
    };
    // A group of a later generation has got its new name from a restore.
    const bool is_named = known_ && known_ != consensus::kUnnamedCluster;
    const uint64_t generation =
        std::strtoull(history_field(text_, "generation").c_str(), nullptr, 10);
    const bool is_restored = state.is_bootstrapped() && state.cluster().generation > generation;
    if (is_named && found_ != known_ && !is_restored)
        return wait("holds another file system than this metad served last");
    // The mount point may hold an old copy, from before the move to that disk.
    const std::string disk = history_field(text_, "disk");
    if (!disk.empty() && (config_.data_dir + "/").starts_with(disk + "/") && !is_mount_point(disk))
        return wait("was on a separate disk at " + disk + ", and now is not");
    return {};
}

Status HistoryFile::mark_key() {
    if (key_mark().empty()) return {};
    LFS_ASSIGN(const bool is_marked, fs_.exists(key_mark()));
    if (is_marked) return {};
    LFS_TRY(fs_.open(key_mark(), {.create = true}).status());
    return fs_.sync_dir(parent_dir(key_mark()));
}

void HistoryFile::record(consensus::Uuid group, uint64_t generation) {
    if (std::exchange(recorded_, {group, generation}) != std::pair(group, generation)) write();
}

const std::string& HistoryFile::retry() {
    if (!trouble_.empty()) write();
    return trouble_;
}

void HistoryFile::write() {
    const auto [group, generation] = recorded_;
    const std::string& path = config_.history_file;
    std::string text = fmt::format("{}\ngeneration {}\n", group.to_string(), generation);
    std::string disk = config_.data_dir;
    while (!path.empty() && disk != parent_dir(disk) && !is_mount_point(disk))
        disk = parent_dir(disk);
    if (disk != parent_dir(disk)) text += "disk " + disk + "\n";
    const Status status =
        path.empty() || text == text_ ? Status() : replace_file(fs_, path, as_view(text));
    const Status marked = mark_key();
    const bool is_retry = !trouble_.empty();
    trouble_ = status.is_ok() ? "" : fmt::format("cannot write {}: {}", path, status.to_string());
    if (is_retry) return;
    if (!status.is_ok()) {
        LFS_LOG(warn,
                "{}. This file keeps the metad from creating a new cluster when its disk is not "
                "mounted: set history_file to a writable path on another disk",
                trouble_);
    }
    if (!marked.is_ok()) LFS_LOG(warn, "cannot create {}: {}", key_mark(), marked.text());
}

}  // namespace lumeofs::metad
