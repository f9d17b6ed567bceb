// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/mount_options.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <variant>

#include "common/base/quantities.h"
#include "common/config/addresses.h"
#include "common/config/command_line.h"

namespace lumeofs::fusefs {
namespace {

// At commas, but for those between double quotes, as mount(8) has it.
std::vector<std::string> split_options(const std::string& text) {
    std::vector<std::string> options(1);
    bool quoted = false;
    for (char c : text) {
        if (c == '"') {
            quoted = !quoted;
        } else if (c == ',' && !quoted) {
            options.emplace_back();
        } else {
            options.back() += c;
        }
    }
    return options;
}

Status wrong(const std::string& what) { return Status(Errc::config, what); }

// The flags of mount(8): what each clears and sets.
bool apply_flag(const std::string& name, MountOptions* options) {
    constexpr unsigned long kAtime = MS_NOATIME | MS_RELATIME | MS_STRICTATIME;
    struct Row {
        const char* name;
        unsigned long clear, set;
    };
    constexpr Row kRows[] = {
        {"rw", MS_RDONLY, 0},
        {"ro", 0, MS_RDONLY},
        {"dev", MS_NODEV, 0},
        {"nodev", 0, MS_NODEV},
        {"suid", MS_NOSUID, 0},
        {"nosuid", 0, MS_NOSUID},
        {"exec", MS_NOEXEC, 0},
        {"noexec", 0, MS_NOEXEC},
        {"async", MS_SYNCHRONOUS, 0},
        {"sync", 0, MS_SYNCHRONOUS},
        {"dirsync", 0, MS_DIRSYNC},
        {"atime", MS_NOATIME, 0},
        {"noatime", kAtime, MS_NOATIME},
        {"diratime", MS_NODIRATIME, 0},
        {"nodiratime", 0, MS_NODIRATIME},
        {"relatime", kAtime, MS_RELATIME},
        {"norelatime", MS_RELATIME, 0},
        {"strictatime", kAtime, MS_STRICTATIME},
        {"nostrictatime", MS_STRICTATIME, 0},
        {"symfollow", MS_NOSYMFOLLOW, 0},
        {"nosymfollow", 0, MS_NOSYMFOLLOW},
        {"lazytime", 0, MS_LAZYTIME},
        {"nolazytime", MS_LAZYTIME, 0},
    };
    for (const Row& row : kRows) {
        if (name != row.name) continue;
        options->mount_flags = (options->mount_flags & ~row.clear) | row.set;
        options->named_flags |= row.clear | row.set;
        return true;
    }
    return false;
}

bool meaningless(const std::string& name) {
    static const std::set<std::string> names = {
        "",      "user_xattr", "iversion", "noiversion", "mand", "nomand",   "silent",
        "loud",  "_netdev",    "auto",     "noauto",     "user", "nouser",   "users",
        "owner", "group",      "defaults", "nofail",     "intr", "nonempty", "default_permissions"};
    // mount(8) repeats what the kernel says of a mount when it is mounted anew.
    static const std::set<std::string> prefixes = {
        "x-", "comment=", "user_id=", "group_id=", "seclabel"};
    return names.contains(name) ||
           std::any_of(prefixes.begin(), prefixes.end(), [&](const std::string& prefix) {
               return name.rfind(prefix, 0) == 0;
           });
}

// Options of our own: one row each, with what --help says.
struct Word {
    const char* name;
    const char* help;
    void (*set)(MountOptions&);
};
constexpr Word kWords[] = {
    {"soft",
     "fail operations when the cluster does not respond in time",
     [](MountOptions& to) { to.client.soft = true; }},
    {"hard",
     "wait for the cluster indefinitely (the default)",
     [](MountOptions& to) { to.client.soft = false; }},
    {"bg",
     "if the cluster does not respond, return and keep trying in the background",
     [](MountOptions& to) { to.waits_in_background = true; }},
    {"fg",
     "return only when the file system is mounted (the default)",
     [](MountOptions& to) { to.waits_in_background = false; }},
    {"allow_other", "allow access by other users", [](MountOptions& to) { to.allow_other = true; }},
    {"allow_root", "allow access by root", [](MountOptions& to) { to.allow_root = true; }},
    {"auto_unmount",
     "unmount if this program dies",
     [](MountOptions& to) { to.auto_unmount = true; }},
    {"restart",
     "restart the client if it crashes (the default)",
     [](MountOptions& to) { to.restarts = true; }},
    {"norestart",
     "leave the mount disconnected if the client crashes",
     [](MountOptions& to) { to.restarts = false; }},
    {"idmap", "allow id-mapped mounts of this one", [](MountOptions& to) { to.idmap = true; }},
    {"inotify",
     "raise inotify events for the changes of other hosts",
     [](MountOptions& to) { to.inotify = true; }},
    {"noinotify",
     "raise them only for changes through this mount (the default)",
     [](MountOptions& to) { to.inotify = false; }},
    {"acl", "enforce POSIX ACLs (the default)", [](MountOptions& to) { to.acl = true; }},
    {"noacl",
     "check only mode bits, which needs fewer requests",
     [](MountOptions& to) { to.acl = false; }},
    {"sync_close",
     "make close wait until the data is durable",
     [](MountOptions& to) { to.sync_close = true; }},
    {"nosync_close",
     "let the close of a new file in a private directory return early (the default)",
     [](MountOptions& to) { to.sync_close = false; }},
    {"sole_writer",
     "acknowledge changes from memory in existing directories too",
     [](MountOptions& to) { to.sole_writer = true; }},
    {"nosole_writer",
     "do that only in directories that this mount has just created (the default)",
     [](MountOptions& to) { to.sole_writer = false; }},
    {"syncfs",
     "make sync and syncfs wait until this mount's changes are durable (the default)",
     [](MountOptions& to) { to.syncfs = true; }},
    {"nosyncfs",
     "let them return without waiting for this mount",
     [](MountOptions& to) { to.syncfs = false; }},
    {"remount",
     "change the mount(8) flags of an existing mount",
     [](MountOptions& to) { to.remount = true; }},
    {"sloppy", "ignore unknown options after this one", [](MountOptions& to) { to.sloppy = true; }},
};

struct Number {
    const char* name;
    uint64_t low, high;
    const char* help;
    std::variant<uint64_t client::ClientOptions::*, Nanos client::ClientOptions::*> value;
    uint64_t unit;
};
constexpr uint64_t kMegabyte = 1 << 20;
using Client = client::ClientOptions;
constexpr Number kNumbers[] = {
    {"timeo", 1, 86'400, "timeout in seconds for `soft`", &Client::timeo, kSecond},
    {"read_ahead_mb", 0, 1'024, "read-ahead memory per file", &Client::read_ahead_max, kMegabyte},
    {"cache_mb", 1, 65'536, "total read-ahead memory", &Client::cache_limit, kMegabyte},
    {"metadata_cache_mb",
     1,
     65'536,
     "memory for cached names, attributes and closed files",
     &Client::metadata_cache_limit,
     kMegabyte},
    {"dirty_mb", 1, 4'096, "memory for buffered writes", &Client::dirty_limit, kMegabyte},
};

struct Text {
    const char* name;
    const char* help;
    bool (*set)(MountOptions&, const std::string&);  // false: it is not as `help` says
};
constexpr Text kTexts[] = {
    {"subdir",
     "the directory of the file system to mount",
     [](MountOptions& to, const std::string& text) {
         to.client.subdir = text;
         return true;
     }},
    {"snapdir",
     "a name for the snapshot directory instead of .snap",
     [](MountOptions& to, const std::string& text) {
         to.client.snapdir = text;
         return !text.empty() && text.size() <= kMaxNameBytes && text != "." && text != ".." &&
                text.find('/') == std::string::npos;
     }},
    {"zone",
     "the zone whose replicas are read first",
     [](MountOptions& to, const std::string& text) {
         to.client.zone = text;
         return !text.empty();
     }},
    {"kernel_cache",
     "1, or 0 to disable kernel caching of names and attributes",
     [](MountOptions& to, const std::string& text) {
         to.kernel_cache = text != "0";
         return text == "0" || text == "1";
     }},
    {"cache_dir",
     "the absolute path of a directory on a local disk for a read cache, or none",
     [](MountOptions& to, const std::string& text) {
         to.client.disk_cache.directory = text == "none" ? "" : text;
         return text.starts_with('/') || text == "none";
     }},
    {"cache_size",
     "a size for the cache in cache_dir, from 64M to 32T",
     [](MountOptions& to, const std::string& text) {
         const Result<uint64_t> bytes = parse_size(text);
         to.client.disk_cache.bytes = bytes ? *bytes : 0;
         return bytes && *bytes >= 64 * kMegabyte && *bytes <= uint64_t{32} << 40;
     }},
    {"on_loss",
     "author, mount or continue (whose removals and renames fail after a loss)",
     [](MountOptions& to, const std::string& text) {
         to.client.on_loss = text == "continue" ? client::OnLoss::go_on
                             : text == "mount"  ? client::OnLoss::mount
                                                : client::OnLoss::author;
         return text == "author" || text == "mount" || text == "continue";
     }},
    {"key_file",
     "an absolute path instead of /etc/lumeofs/client.key, or none",
     [](MountOptions& to, const std::string& text) {
         to.key_file = text;
         return text.starts_with('/') || text == "none";
     }},
    {"log_level",
     "one of trace, debug, info, warn, error, off",
     [](MountOptions& to, const std::string& text) {
         return parse_log_level(text, &to.log.level);
     }},
    {"log_file",
     "a log file to use instead of syslog",
     [](MountOptions& to, const std::string& text) {
         to.log.file = text;
         return true;
     }},
    {"status_file",
     "a file to which the mount writes its status on SIGUSR2",
     [](MountOptions& to, const std::string& text) {
         std::error_code error;  // the mount leaves its working directory later
         to.status_file = std::filesystem::absolute(text, error);
         return !error;
     }},
};

template <typename Rows>
auto find_row(const Rows& rows, const std::string& name) {
    return std::find_if(
        std::begin(rows), std::end(rows), [&](const auto& row) { return name == row.name; });
}

void note_said(const std::string& option, MountOptions* options) {
    if (option == "remount" || option == "sloppy" || option == "bg" || option == "fg") return;
    const std::string name = option.substr(0, option.find('='));
    options->said[name == "hard"           ? "soft"
                  : name.starts_with("no") ? name.substr(2)
                                           : name] = option;
}

Status apply_option(const std::string& option, MountOptions* options) {
    if (meaningless(option) || apply_flag(option, options)) return ok_status();
    if (const Word* word = find_row(kWords, option); word != std::end(kWords)) {
        word->set(*options);
        note_said(option, options);
        return ok_status();
    }
    const size_t equals = option.find('=');
    const std::string name = option.substr(0, equals);
    const std::string value = equals == std::string::npos ? "" : option.substr(equals + 1);
    if (name == "context" || name == "fscontext" || name == "defcontext" || name == "rootcontext") {
        if (value.empty()) return wrong("option " + option + ": an SELinux context is expected");
        options->contexts.push_back(name + "=\"" + value + "\"");  // it may contain commas
        return ok_status();
    }
    if (const Text* text = find_row(kTexts, name); text != std::end(kTexts)) {
        note_said(option, options);
        if (text->set(*options, value)) return ok_status();
        return wrong("option " + option + ": " + text->help + " is expected");
    }
    if (const Number* number = find_row(kNumbers, name); number != std::end(kNumbers)) {
        const Result<uint64_t> n = number->unit == kMegabyte ? parse_size_in(value, kMegabyte)
                                                             : parse_duration_in(value, kSecond);
        if (!n || *n < number->low || *n > number->high) {
            return wrong("option " + name + "=" + value + ": a number from " +
                         std::to_string(number->low) + " to " + std::to_string(number->high) +
                         " is expected" + cause_of(n.status()));
        }
        const auto set = [&]<typename T>(T Client::*field) {
            options->client.*field = static_cast<T>(*n * number->unit);
        };
        std::visit(set, number->value);
        note_said(option, options);
        return ok_status();
    }
    if (options->sloppy) return ok_status();
    if (find_row(kWords, name) != std::end(kWords))
        return wrong("option " + option + ": " + name + " takes no value");
    return wrong("unknown mount option '" + option + "' (see lumeofs-fuse --help)");
}

Status check_inotify(const MountOptions& options) {
    if (!options.inotify) return ok_status();
    if ((options.mount_flags & MS_RDONLY) != 0) {
        return wrong(
            "option inotify does not work with ro: use a read-only key or a read-only bind mount");
    }
    // The kernel then names no group in most requests, and the second barrier needs it (V1).
    if (options.idmap) return wrong("option inotify does not work with idmap");
    return ok_status();
}

}  // namespace

Status parse_source(const std::string& source, client::ClientOptions* options) {
    auto named = lumeofs::parse_source(source);
    if (!named) return wrong(std::string(named.status().text()));
    options->metads = std::move(named->metads);
    options->volume = named->volume;
    if (!named->path.empty()) options->subdir = named->path;
    return ok_status();
}

Status check_live_options(const std::string& list) {
    for (const std::string& option : split_options(list)) {
        MountOptions changed;
        LFS_TRY(apply_option(option, &changed));
        const bool is_dirsync = (changed.named_flags & MS_DIRSYNC) != 0;
        if (!is_dirsync && (changed.named_flags != 0 || changed.remount))
            return wrong("option " + option + " is the kernel's: change it with mount -o remount");
        const auto is_said = [&changed](const char* name) { return changed.said.contains(name); };
        const auto fixed = {"allow_other", "allow_root", "auto_unmount", "idmap", "acl", "subdir"};
        if (is_dirsync || !changed.contexts.empty() || std::ranges::any_of(fixed, is_said))
            return wrong("option " + option + " can be changed only by mounting again");
    }
    return ok_status();
}

unsigned long flags_of(const std::string& line) {
    MountOptions options;
    options.mount_flags = MS_STRICTATIME;  // the only one without a word there
    for (const std::string& option : split_options(line)) apply_flag(option, &options);
    return options.mount_flags;
}

std::string options_in_force(const MountOptions& options) {
    auto all = options.said;
    all.insert({{"soft", "hard"}, {"acl", "acl"}, {"kernel_cache", "kernel_cache=1"}});
    all.insert(
        {{"restart", "restart"}, {"sync_close", "nosync_close"}, {"sole_writer", "nosole_writer"}});
    all.insert({{"subdir", "subdir=" + options.client.subdir}, {"log_level", "log_level=info"}});
    all.insert({{"on_loss", "on_loss=author"}, {"inotify", "noinotify"}, {"syncfs", "syncfs"}});
    for (const Number& number : kNumbers) {
        const auto get = [&](auto field) { return static_cast<uint64_t>(options.client.*field); };
        const std::string name = number.name;
        all.insert(
            {name, name + "=" + std::to_string(std::visit(get, number.value) / number.unit)});
    }
    if (options.allow_root) all.insert({"allow_other", "allow_other"});  // as the kernel says
    std::string lines;
    for (const auto& [name, option] : all) lines += option + "\n";
    return lines;
}

std::string mount_options_help() {
    std::string text;
    const auto add = [&text](const std::string& name, const char* help) {
        text +=
            "  " + name + std::string(name.size() < 24 ? 24 - name.size() : 1, ' ') + help + "\n";
    };
    add("dirsync", "make directory operations durable before they return");
    add("sync", "also make close and every write durable before they return");
    for (const Word& word : kWords) add(word.name, word.help);
    for (const Number& number : kNumbers) add(number.name + std::string("=N"), number.help);
    for (const Text& row : kTexts) add(row.name + std::string("=TEXT"), row.help);
    return text;
}

Result<MountOptions> parse_mount_options(const std::vector<std::string>& args) {
    MountOptions options;
    options.log.program = "lumeofs-fuse";
    const CommandLine given = parse_command_line(
        {"lumeofs-fuse",
         "",
         {{"[SOURCE]"}, {"[DIR]"}, {"-o=OPTIONS"}, {"-f"}, {"-h,--help"}, {"-V,--version"}}},
        args);
    if (given.exit_status >= 0) return wrong(given.text);
    options.help = given.has("-h,--help");
    options.version = given.has("-V,--version");
    options.foreground = given.has("-f");
    for (const std::string& list : given.all("-o")) {
        for (const std::string& option : split_options(list))
            LFS_TRY(apply_option(option, &options));
    }
    if (options.help || options.version) return options;
    if (!given.has("DIR")) {
        return wrong(
            "a source and a directory are expected: lumeofs-fuse HOST[,HOST…][:[@VOLUME]/PATH] "
            "DIR");
    }
    LFS_TRY(check_inotify(options));
    if (!options.client.disk_cache.directory.empty() && options.client.disk_cache.bytes == 0)
        return wrong("option cache_dir needs cache_size, such as cache_size=500G");
    options.source = given["SOURCE"];
    options.mount_point = given["DIR"];
    const std::string subdir = std::exchange(options.client.subdir, "");  // of -o
    LFS_TRY(parse_source(options.source, &options.client));
    const auto plain = [](const std::string& path) {
        return (std::filesystem::path("/") / path / "").lexically_normal();
    };
    const std::string named = options.client.subdir;
    if (!subdir.empty() && plain(named) != "/" && plain(named) != plain(subdir)) {
        return wrong("the source names the directory '" + named + "' and subdir= names '" + subdir +
                     "': give one of them");
    }
    if (!subdir.empty() && plain(named) != plain(subdir)) {
        // The kernel shows no option of ours, so the source says it.
        options.client.subdir = subdir;
        options.source = options.source.substr(
                             0, std::min(options.source.find(":/"), options.source.find(":@"))) +
                         (options.client.volume.empty() ? ":" : ":@" + options.client.volume) +
                         (std::filesystem::path("/") / subdir).string();
        options.source_differs = true;
    }
    return options;
}

}  // namespace lumeofs::fusefs
