// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <set>

#include "cli/change_summary.h"
#include "cli/cluster_watch.h"
#include "cli/host_barrier.h"
#include "cli/job_progress.h"
#include "cli/owners.h"
#include "cli/process.h"
#include "cli/removal.h"
#include "cli/sessions.h"
#include "cli/transfer_report.h"
#include "common/base/inode_flags.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

namespace files = std::filesystem;

using client::RemoteFs;

bool is_directory(const client::Attr& attr) { return S_ISDIR(attr.mode); }
bool is_file(const client::Attr& attr) { return S_ISREG(attr.mode); }

// Gives the file's bytes, piece by piece.
template <typename Take>
Status read_remote(RemoteFs& remote, InodeId file, Take take) {
    LFS_ASSIGN(const client::Opened opened, remote.open(file));
    const client::HandleId handle = opened.handle;
    Status status;
    for (uint64_t offset = 0;;) {
        auto data = remote.read(handle, offset, kTransferPiece);
        if (!data) status = data.status();
        if (!data || data->size == 0) break;
        for (const Buffer& part : data->parts) take(part.view());
        offset += data->size;
    }
    remote.close(handle);
    return status;
}

// `work` gets the file system and the path in it that was given.
int with_remote(Call& call, const std::function<Result<int>(Session&, const std::string&)>& work) {
    const Result<Session*> session = session_of(call);
    if (const Status up = session.status(); !up.is_ok())
        return call.complain(up.code() == Errc::acces || up.code() == Errc::not_found
                                 ? api_error(up)
                                 : api_error(503, "no_leader", up.text()));
    const Result<int> result =
        work(**session, call["remote"].is_null() ? "/" : call["remote"].text());
    return result ? *result : call.complain(api_error(500, "failed", words_of(result.status())));
}

// The name of a copy in its target directory. As with cp, "." stands for the contents of a path
// that has no name of its own, so that a copy never lands outside its target.
std::string last_part(const std::string& path) {
    const std::string trimmed = path.substr(0, path.find_last_not_of('/') + 1);
    const std::string name = trimmed.substr(trimmed.rfind('/') + 1);
    return name.empty() || name == ".." ? "." : name;
}

// The names are left out if the key may not list them.
std::string snapshots_in_the_way(Call& call, const std::string& path) {
    constexpr size_t kNamed = 5;
    ApiRequest request = call.request("GET /snapshots");
    request.arguments = {{"path", path}, {"limit", kNamed}};
    const Json page = call.admin().ask_leader(request).json;
    std::vector<std::string> names;
    for (const Json& one : page["items"].items()) names.push_back("'" + one["name"].text() + "'");
    if (!page["next"].is_null()) names.emplace_back("…");
    return format("it has snapshots{}{}; delete them with `lumeofs snapshot delete`",
                  names.empty() ? "" : ": ",
                  fmt::join(names, ", "));
}

// The cause that the error code of a refused removal does not give; "" if there is none.
std::string removal_obstacle(Call& call, RemoteFs& fs, const std::string& path, Errc code) {
    if (code != Errc::perm && code != Errc::notempty) return "";
    const auto victim = fs.find_link(path);
    if (!victim) return "";
    if (code == Errc::notempty)
        return (victim->flags & InodeFlags::kSnapshots) != 0 ? snapshots_in_the_way(call, path)
                                                             : "";
    const auto at = fs.locate(path);
    if (!at) return "";
    const auto parent = fs.find({at->parent, ""});
    if (!parent) return "";
    for (const auto& [flags, subject] :
         {std::pair(victim->flags, "it"), std::pair(parent->flags, "its directory")}) {
        if ((flags & InodeFlags::kImmutable) != 0)
            return format("{} is immutable; clear the flag with `chattr -i`", subject);
        if ((flags & InodeFlags::kAppendOnly) != 0)
            return format("{} is append-only; clear the flag with `chattr -a`", subject);
    }
    return (parent->mode & S_ISVTX) != 0 ? "only its owner can remove it from a sticky directory"
                                         : "";
}

// `verb` says what the job does to an entry.
Result<int> run_job(Call& call,
                    RemoteFs& fs,
                    std::string_view verb,
                    const std::string& path,
                    const Result<uint64_t>& id) {
    if (!id) return id.status().with_context(path);
    LFS_ASSIGN(const Json job, await_job(fs, *id));
    print_skipped(job);
    const std::string state = job["state"].text();
    const ApiAnswer answer = state == "done" || state == "incomplete"
                                 ? ApiAnswer{200, job}
                                 : api_error(500, "failed", words_of(job_failure(job)));
    const int status = call.tell(
        answer, [](const Json&) { return std::string(); }, state == "done");
    warn_of_trash(call, job, path);
    summarize_change(call, verb, count_text(job["done"].number(), "item"), path);
    return status;
}

// By a leader job if possible.
Result<RemoteFs::Cloned> clone_directory(RemoteFs& fs,
                                         const client::Attr& source,
                                         const std::string& from,
                                         const std::string& to) {
    const Result<uint64_t> id = start_job([&] { return fs.start_clone(from, to); });
    const auto clone_tree = [&] { return fs.clone_tree(source, to); };
    if (id.code() == Errc::opnotsupp) return clone_here(fs, clone_tree);
    if (!id) return id.status().with_context(to);
    LFS_ASSIGN(const Json job, await_job(fs, *id));
    print_skipped(job);
    if (job["state"].text() == "declined") return clone_here(fs, clone_tree);
    if (job["state"].text() != "done") return job_failure(job);
    return RemoteFs::Cloned{
        job["bytes"].number(), job["shared_bytes"].number(), {}, job["incomplete_files"].number()};
}

}  // namespace

std::string name_of_copy(const Call& call) {
    return last_part(call[call["typed_remote"].is_null() ? "remote" : "typed_remote"].text());
}

int tell_of_clone(const Call& call, const RemoteFs::Cloned& done, const std::string& target) {
    if (!done.snapshot_refusal.is_ok()) {
        std::fprintf(stderr,
                     "lumeofs: warning: %s changed while it was cloned, so the clone may be "
                     "inconsistent (%s)\n",
                     printable(call["remote"].text()).c_str(),
                     printable(words_of(done.snapshot_refusal)).c_str());
    }
    if (done.incomplete > 0) {
        fmt::print(stderr,
                   "lumeofs: warning: like its source, the clone has {}; see lumeofs status\n",
                   count_text(done.incomplete, "incomplete file"));
    }
    // Nothing counts the chunks. The released key chunks_shared is a size in their unit.
    const Json answer = {{"path", target},
                         {"incomplete_files", done.incomplete},
                         {"bytes", done.bytes},
                         {"chunks_shared", (done.shared + kChunkSize - 1) / kChunkSize},
                         {"bytes_copied", done.bytes - done.shared}};
    return call.tell({200, answer}, [&done](const Json& told) {
        return format("{} shared, {} copied\n",
                      count_text(done.shared, "byte"),
                      count_text(told["bytes_copied"].number(), "byte"));
    });
}

// As cp: what goes onto an existing directory goes into it.
int upload(Call& call) {
    return with_remote(call, [&call](RemoteFs& fs, const std::string& remote) {
        const std::string local = call["local"].text();
        const ClusterWatch watch(call);
        const auto host = local_tree();
        TransferReport report("upload");
        auto there = fs.find(remote);
        const bool into = there && is_directory(*there);
        const std::string target = into ? below(remote, last_part(local)) : remote;
        const Result<TreeEntry> source = host->find({local}, true);
        if (source && fs.find_link(target)) {
            if (const ApiAnswer synced = sync_host_mounts(call, fs.volume_group()); !synced.is_ok())
                return call.complain(synced);
        }
        if (source && !is_directory(source->attr) && !into && remote.ends_with('/')) {
            report.failed(remote, there ? Status(Errc::notdir) : there.status());
        } else if (source) {
            if (is_file(source->attr)) report.show_checksum_of(target);
            report.measure(*host, local);
            copy_tree(*host, *source, *cluster_tree(fs), target, report);
        } else {
            report.failed(local, source.status());
        }
        if (const Status synced = fs.sync(); !synced.is_ok()) report.failed(target, synced);
        const int status = report.finish(call.as_json());
        if (source && is_directory(source->attr))
            summarize_change(call, "stored", count_text(report.file_count(), "file"), target);
        return status;
    });
}

int download(Call& call) {
    return with_remote(call, [&call](RemoteFs& fs, const std::string& remote) -> Result<int> {
        const std::string local = call["local"].is_null() ? "." : call["local"].text();
        LFS_ASSIGN(const client::Attr there, fs.find(remote));
        const auto cluster = cluster_tree(fs);
        TransferReport report("download");
        report.measure(*cluster, remote);
        std::error_code error;
        const bool into = files::is_directory(local, error);
        const std::string target = into ? below(local, name_of_copy(call)) : local;
        copy_tree(*cluster, {remote, there}, *local_tree(), target, report);
        return report.finish(call.as_json());
    });
}

int compare(Call& call) {
    return with_remote(call, [&call](RemoteFs& fs, const std::string& remote) {
        const std::string local = call["file"].text();
        const auto host = local_tree();
        TransferReport report("verify");
        report.measure(*host, local);
        const CompareOptions options{
            .contents_only = call["contents"].flag(),
            .skips_top_attributes = last_part(local) == "." || name_of_copy(call) == "."};
        compare_trees(*host, local, *cluster_tree(fs), remote, options, report);
        return report.finish(call.as_json());
    });
}

int list_directory(Call& call) {
    return with_remote(call, [&call](RemoteFs& fs, const std::string& remote) -> Result<int> {
        LFS_ASSIGN(const client::Attr there, fs.find(remote));
        std::set<std::string> names;
        if (is_directory(there)) {
            LFS_ASSIGN(const auto entries, fs.list(there.ino));
            for (const auto& entry : entries)
                names.insert(entry.name + (S_ISDIR(entry.type << 12) ? "/" : ""));
        } else {
            names.insert(remote);
        }
        const auto lines = [&names](const Json&) {
            // A script that reads a name in another encoding needs its bytes.
            const auto invalid = isatty(1) == 1 ? InvalidUtf8::escape : InvalidUtf8::keep;
            std::string text;
            for (const std::string& name : names) text += escape_controls(name, invalid) + "\n";
            return text;
        };
        return call.tell(api_list(std::vector<Json>(names.begin(), names.end())), lines);
    });
}

int print_file(Call& call) {
    return with_remote(call, [](RemoteFs& fs, const std::string& remote) -> Result<int> {
        LFS_ASSIGN(const client::Attr there, fs.find(remote));
        if (!is_file(there)) return Status(Errc::inval, remote + " is not a regular file");
        LFS_TRY(read_remote(
            fs, there.ino, [](View part) { std::fwrite(part.data(), 1, part.size(), stdout); }));
        return 0;
    });
}

// The clone gets its name when it is whole, and replaces nothing.
int clone_file(Call& call) {
    return with_remote(call, [&call](RemoteFs& fs, const std::string& remote) -> Result<int> {
        LFS_ASSIGN(const client::Attr source, fs.find(remote));
        const bool is_tree = is_directory(source) && call["recursive"].flag();
        if (!is_file(source) && !is_tree)
            return Status(Errc::inval, remote + " is not a regular file; a directory needs -r");
        std::string target = call["clone"].text();
        if (const auto there = fs.find(target); there && is_directory(*there))
            target = below(target, name_of_copy(call));
        if (fs.find(target)) return Status(Errc::exist, target + " already exists");
        LFS_ASSIGN(const RemoteFs::Cloned done,
                   is_tree ? clone_directory(fs, source, remote, target)
                           : clone_here(fs, [&] { return fs.clone(remote, target); }));
        const int status = tell_of_clone(call, done, target);
        if (is_tree) summarize_change(call, "created", "a clone of " + remote, target);
        return status;
    });
}

int change_owner(Call& call) {
    const Result<Ownership> owner = parse_ownership(call["owner"].text());
    if (!owner) return call.complain(api_error(owner.status()));
    client::SetAttrs attrs;
    attrs.uid = owner->uid;
    attrs.gid = owner->gid;
    return with_remote(call, [&](RemoteFs& fs, const std::string& remote) -> Result<int> {
        LFS_ASSIGN(const client::Attr top, fs.find_link(remote));
        if (call["recursive"].flag() && is_directory(top))
            return run_job(call, fs, "changed the owner of", remote, start_job([&] {
                               return fs.start_chown(remote, attrs);
                           }));
        attrs.kill_suid = true;
        LFS_TRY(fs.set_attributes(top.ino, attrs).status().with_context(remote));
        LFS_TRY(fs.sync());
        if (call["recursive"].flag())
            summarize_change(call, "changed the owner of", "1 item", remote);
        return call.tell({200, Json{{"path", remote}}}, [](const Json&) { return std::string(); });
    });
}

int remove_file(Call& call) {
    return with_remote(call, [&call](Session& fs, const std::string& remote) -> Result<int> {
        if (remote.ends_with('/')) {
            const Result<client::Attr> named = fs.find(remote);
            if (!named) return named.status();
            if (!is_directory(*named)) return Status(Errc::notdir).with_context(remote);
        }
        if (!fs.has_synced_mounts) {
            if (const ApiAnswer synced = sync_host_mounts(call, fs.volume_group()); !synced.is_ok())
                return call.complain(synced);
            fs.has_synced_mounts = true;
        }
        if (call["recursive"].flag()) {
            const Result<client::Attr> top = fs.find_link(remote);
            if (top && is_directory(*top))
                return run_job(call, fs, "removed", remote, start_job([&] {
                                   return fs.start_removal(remote, call["skip_trash"].flag());
                               }));
        }
        const Status removed =
            call["skip_trash"].flag() ? remove_past_trash(fs, remote) : fs.remove(remote);
        if (const std::string why = removal_obstacle(call, fs, remote, removed.code());
            !why.empty())
            return Status(removed.code(), remote + ": " + why);
        LFS_TRY(removed.with_context(remote));
        if (call["recursive"].flag()) summarize_change(call, "removed", "1 item", remote);
        return call.tell({200, Json{{"path", remote}}}, [](const Json&) { return std::string(); });
    });
}

}  // namespace lumeofs::cli
