// SPDX-License-Identifier: Apache-2.0
#include "cli/path_meanings.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "cli/format.h"
#include "cli/host_paths.h"
#include "cli/path_arguments.h"
#include "cli/path_walk.h"
#include "cli/transfer.h"

namespace lumeofs::cli {
namespace {

enum class PathStart : uint8_t { root, host, either };

struct PathReading {
    PathStart start = PathStart::root;
    // Canonical. The error of `either` says why the command cannot act on the host's meaning.
    Result<std::string> host_path = std::string();
};

using PathReadings = std::map<std::string, PathReading>;  // by the key of the argument

Status path_refusal(const std::string& why) { return Status(Errc::inval, why); }

bool has_parent_step(const HostPath& path) { return std::ranges::count(path, HostPath("..")) != 0; }

// After a symbolic link, ".." cannot be removed by its spelling.
std::string rooted_path(const std::string& typed) {
    const HostPath path = HostPath("/") / typed;
    return has_parent_step(path) ? path : path.lexically_normal();
}

// Reads one argument of a command line.
class PathReader {
public:
    PathReader(const std::vector<HostMount>& table, const Arguments& typed, const std::string& key)
        : table_(table),
          typed_(typed),
          key_(key),
          path_(typed.given[key].text()),
          effect_(effect_of(typed)) {}

    // `target` has the cluster and volume for a path from the root. A mount replaces a cluster
    // that is only a guess.
    Result<PathReading> read(Arguments* target) {
        if (path_.empty() && !is_omitted()) return PathReading();
        if (path_.is_relative()) {
            std::error_code error;
            directory_ = std::filesystem::current_path(error);
            const bool is_in_mount = !error && lumeofs_mount_at(table_, directory_) != nullptr;
            if (error || (is_in_mount && !std::filesystem::equivalent(".", directory_, error)))
                return path_refusal(
                    "the working directory was moved or deleted, or is inaccessible");
            if (is_in_mount) return on_host();
        }
        // A network file system may hang. Only a command that changes files must know its links.
        const PathWalk walk =
            walk_to_mount(table_, directory_, path_, effect_ != PathEffect::reads);
        if (walk.mount == nullptr) return outside_mounts(walk.end, *target);
        if (Call(target->given, target->metads).is_cluster_guessed()) {
            LFS_ASSIGN(*target, with_cluster_of(*walk.mount, *target));
        }
        return through_mount(walk, *target);
    }

private:
    bool is_omitted() const { return typed_.given[key_].is_null(); }

    Result<std::string> real_path(bool follows_link) const {
        const HostPath path = without_final_slash(directory_ / path_);
        const bool is_dots = path.filename() == "." || path.filename() == "..";
        if (is_dots && typed_.command->run == remove_file && typed_.given["recursive"].flag())
            return path_refusal(". and .. cannot be removed");
        return canonical_host_path(path, follows_link || is_dots);
    }

    Result<PathReading> on_host() const {
        LFS_ASSIGN(const std::string real, real_path(!acts_on_links(typed_)));
        return PathReading{PathStart::host, real};
    }

    Result<PathReading> through_mount(const PathWalk& walk, const Arguments& target) const {
        VolumeProbe probe(target);
        LFS_TRY(probe.open());
        const HostPath entry = rooted_path(walk.entry);
        const bool is_new = walk.entry == path_ && creates_path(typed_, key_);
        LFS_ASSIGN(const bool is_in_volume, probe.may_have(is_new ? entry.parent_path() : entry));
        // A link to a mount is itself a local file.
        if (!is_in_volume && walk.ends_at_link && acts_on_links(typed_)) return local_file();
        if (!is_in_volume) return on_host();
        if (effect_ == PathEffect::reads) return PathReading();

        const Result<std::string> real = real_path(walk.ends_at_link || !acts_on_links(typed_));
        const PathReading either{PathStart::either, real};
        // The key may reach a directory that the mount does not let this user search.
        if (!real && (real.code() != Errc::acces || has_parent_step(path_))) return either;
        const std::string seen = real ? *real : walk.end.string();
        const HostMount* mount = lumeofs_mount_at(table_, seen);
        if (mount == nullptr) return local_file();
        const Result<Overlap> overlap = probe.compare(rooted_path(path_), *mount, seen);
        if (overlap.code() == Errc::unavailable) return overlap.status();
        const bool has_one_meaning =
            overlap && (*overlap == Overlap::same_file ||
                        (*overlap == Overlap::other_cluster && names_cluster(typed_)) ||
                        (*overlap == Overlap::other_volume && !typed_.given["volume"].is_null()));
        return has_one_meaning ? PathReading() : either;
    }

    PathReading outside_mounts(const HostPath& real, const Arguments& target) const {
        if (effect_ == PathEffect::reads) return {};
        for (const HostPath& path : {real, (directory_ / path_).lexically_normal()}) {
            const std::optional<MissingMount> missing = missing_mount_at(path);
            if (!missing || !differs_from(*missing, target)) continue;
            return {PathStart::either,
                    path_refusal(missing->point + " is in /etc/fstab, but not mounted")};
        }
        return local_file();
    }

    bool differs_from(const MissingMount& missing, const Arguments& target) const {
        if (!names_a_metad_of(missing.source, Call(target.given, target.metads)))
            return !names_cluster(typed_);
        if (volume_name(missing.source.volume) != volume_name(target.given["volume"].text()))
            return typed_.given["volume"].is_null();
        return without_final_slash(missing.source.path) != without_final_slash(rooted_path(path_));
    }

    // An absolute path is taken from the root: /home exists on every host. A relative one says that
    // the user has the working directory in mind.
    PathReading local_file() const {
        if (path_.is_absolute() || is_omitted() || effect_ < PathEffect::changes) return {};
        std::error_code error;
        const bool exists =
            std::filesystem::exists(std::filesystem::symlink_status(*path_.begin(), error));
        if (effect_ == PathEffect::changes && (!exists || is_own_source())) return {};
        return {PathStart::either,
                path_refusal("the working directory " + directory_.string() +
                             " is not in a LumeoFS mount")};
    }

    // `upload f f` and `upload f .` cannot mean to copy the local file onto itself.
    bool is_own_source() const {
        const HostPath source = without_final_slash(typed_.given["local"].text());
        std::error_code error;
        return typed_.command->run == upload &&
               (std::filesystem::equivalent(source, path_, error) ||
                std::filesystem::equivalent(source, path_ / source.filename(), error));
    }

    const std::vector<HostMount>& table_;
    const Arguments& typed_;
    const std::string key_;
    const HostPath path_;
    const PathEffect effect_;
    HostPath directory_ = "/";
};

// An unset shell variable must not select the root, or the default volume or cluster.
Status check_not_empty(const Arguments& typed, std::vector<std::string> keys) {
    const PathEffect effect = effect_of(typed);
    if (effect < PathEffect::changes) return ok_status();
    if (effect == PathEffect::destroys) keys.insert(keys.end(), {"volume", "metads", "dir"});
    for (const Parameter& one : parameters_of(*typed.command)) {
        const Json value = typed.given[one.key];
        if (std::ranges::count(keys, one.key) != 0 && !value.is_null() && value.text().empty())
            return path_refusal(one.name + " is empty");
    }
    return ok_status();
}

Result<PathReadings> read_paths(const std::vector<HostMount>& table,
                                const Arguments& typed,
                                const std::vector<std::string>& keys,
                                Arguments* target) {
    PathReadings readings;
    const HostMount* chosen = nullptr;
    for (const std::string& key : keys) {
        LFS_ASSIGN(readings[key], PathReader(table, typed, key).read(target));
        if (readings[key].start == PathStart::host)
            chosen = lumeofs_mount_at(table, *readings[key].host_path);
    }
    if (chosen == nullptr) return readings;
    // A path in a mount chooses the volume at whose root the others would start.
    for (auto& [key, reading] : readings) {
        if (reading.start == PathStart::host) continue;
        LFS_ASSIGN(Arguments directed, directed_to(*chosen, *target));
        LFS_ASSIGN(reading, PathReader(table, typed, key).read(&directed));
    }
    return readings;
}

// The command if the ambiguous paths start at `start`.
Result<Arguments> with_start(PathStart start,
                             const std::vector<HostMount>& table,
                             Arguments target,
                             const PathReadings& readings) {
    std::map<std::string, std::string> host_paths;
    for (const auto& [key, reading] : readings) {
        if ((reading.start == PathStart::either ? start : reading.start) == PathStart::host) {
            LFS_ASSIGN(host_paths[key], reading.host_path);
        } else if (reading.start == PathStart::either) {
            target.given.set(key, rooted_path(target.given[key].text()));
        }
    }
    return translate_host_paths(table, target, host_paths);
}

PathMeaning meaning_of(const char* heading,
                       const Result<Arguments>& meant,
                       const Arguments& typed,
                       const std::string& key) {
    if (!meant) return {format("{}: {}", heading, meant.status().text()), ""};
    Json given = meant->given;
    given.set("from_root", true);
    std::string place = given["volume"].is_null() ? "" : " in volume " + given["volume"].text();
    if (meant->metads != typed.metads) {
        given.set("metads", format("{}", fmt::join(meant->metads, ",")));
        place += " of the cluster at " + given["metads"].text();
    }
    return {format("{}: {}{}", heading, given[key].text(), place),
            command_line(*typed.command, given)};
}

Result<Arguments> with_volume_of_working_directory(const Arguments& typed) {
    const std::vector<HostMount> table = read_mount_table();
    std::error_code error;
    const HostPath directory = std::filesystem::current_path(error);
    const HostMount* here = error ? nullptr : lumeofs_mount_at(table, directory);
    if (here == nullptr) return typed;
    return typed.given["volume"].is_null() ? directed_to(*here, typed)
                                           : with_cluster_of(*here, typed);
}

Result<Arguments> resolve_by_mounts(const Arguments& typed,
                                    const std::vector<std::string>& keys,
                                    std::vector<PathMeaning>* meanings) {
    if (keys.empty()) return lists_volume(typed) ? with_volume_of_working_directory(typed) : typed;
    if (effect_of(typed) != PathEffect::reads) {
        for (const std::string& key : keys) trigger_automount(typed.given[key].text());
    }
    const std::vector<HostMount> table = read_mount_table();
    Arguments target = typed;
    LFS_ASSIGN(const PathReadings readings, read_paths(table, typed, keys, &target));
    Result<Arguments> on_host = with_start(PathStart::host, table, target, readings);
    const auto ambiguous = std::ranges::find_if(
        keys, [&](const std::string& key) { return readings.at(key).start == PathStart::either; });
    if (ambiguous == keys.end()) return on_host;
    const Result<Arguments> from_root = with_start(PathStart::root, table, target, readings);
    *meanings = {meaning_of("as a path on this host", on_host, typed, *ambiguous),
                 meaning_of("as a path from the root", from_root, typed, *ambiguous)};
    const Json path = typed.given[*ambiguous];
    return path_refusal(format("'{}' has two meanings, so nothing was changed",
                               path.is_null() ? "." : path.text()));
}

}  // namespace

Result<Arguments> resolve_paths(const Arguments& typed, std::vector<PathMeaning>* meanings) {
    const std::vector<std::string> keys = path_arguments(typed);
    LFS_TRY(check_not_empty(typed, keys));
    if (typed.given["from_root"].flag()) return typed;
    Result<Arguments> resolved = resolve_by_mounts(typed, keys, meanings);
    if (resolved.code() != Errc::inval || !meanings->empty()) return resolved;
    return path_refusal(
        format("{}; give the path from the root of the file system", resolved.status().text()));
}

int refuse_paths(const Call& call, const Status& why, const std::vector<PathMeaning>& meanings) {
    ApiAnswer answer = api_error(why);
    if (meanings.empty()) return call.complain(answer);
    std::vector<Json> items;
    std::string lines;
    for (const PathMeaning& one : meanings) {
        items.push_back(
            {{"meaning", one.description}, {"command", Json::unless_empty(one.command)}});
        lines += format("   {}\n", printable(one.description));
        if (!one.command.empty()) lines += format("      {}\n", one.command);
    }
    answer.json.set("error", answer.json["error"].set("meanings", items));
    const int status = call.complain(answer);
    fmt::print(stderr, "{}", lines);
    return status;
}

}  // namespace lumeofs::cli
