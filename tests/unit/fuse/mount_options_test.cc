// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/mount_options.h"

#include <doctest/doctest.h>

#include "fuse/kernel/kernel_mount.h"

namespace lumeofs::fusefs {
namespace {

Result<MountOptions> parse(const std::string& source, const std::string& options = "") {
    std::vector<std::string> args{source, "/mnt"};
    if (!options.empty()) args.insert(args.end(), {"-o", options});
    return parse_mount_options(args);
}

// The one line for people.
std::string refusal(const std::string& source, const std::string& options = "") {
    const auto parsed = parse(source, options);
    return parsed.is_ok() ? "" : std::string(parsed.status().text());
}

bool says(const std::string& text, const std::string& part) {
    return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("hosts, ports and the directory of a source") {
    const auto parsed = parse("h1,h2:9200:/home/a");
    REQUIRE(parsed.is_ok());
    CHECK(parsed->client.metads.size() == 2);
    CHECK(parsed->client.metads[1] == "h2:9200");
    CHECK(parsed->client.subdir == "/home/a");
    CHECK(parsed->mount_point == "/mnt");
    CHECK(parse("h1:/", "subdir=/a")->source == "h1:/a");  // as findmnt shows it
    CHECK(parse("h1:/", "subdir=\"/a,b\",ro")->client.subdir == "/a,b");
    CHECK(parse("h1:/a", "subdir=a/").is_ok());
    CHECK(says(refusal("h1:/a", "subdir=/b"), "give one of them"));
    CHECK(says(refusal("h1:http"), "'http' is no port"));
    CHECK(says(refusal("h1:0"), "'0' is no port"));
    CHECK(says(refusal(",h2:/x"), "a host name is empty"));
}

TEST_CASE("numbers have bounds, and what is unknown is named") {
    const auto parsed =
        parse("h1", "soft,timeo=5,cache_mb=7,read_ahead_mb=0,_netdev,x-systemd.automount");
    REQUIRE(parsed.is_ok());
    CHECK(parsed->client.soft);
    CHECK(parsed->client.timeo == 5 * kSecond);
    CHECK(parsed->client.cache_limit == uint64_t{7} << 20);
    CHECK(parsed->client.read_ahead_max == 0);
    CHECK(says(refusal("h1", "timeo=0"), "a number from 1 to 86400"));
    CHECK(says(refusal("h1", "cache_mb=many"), "cache_mb=many"));
    CHECK(says(refusal("h1", "kernel_cache=50"), "1, or 0"));
    CHECK(says(refusal("h1", "log_level=loud"), "one of trace"));
    CHECK(says(refusal("h1", "nonsense=1"), "unknown mount option 'nonsense=1'"));
}

TEST_CASE("an SELinux context keeps its commas") {
    const auto parsed = parse("h1", "context=\"u:r:t:s0:c1,c2\",seclabel,rootcontext=u:r:t:s0");
    REQUIRE(parsed.is_ok());
    CHECK(parsed->contexts ==
          std::vector<std::string>{"context=\"u:r:t:s0:c1,c2\"", "rootcontext=\"u:r:t:s0\""});
    CHECK(says(refusal("h1", "context="), "an SELinux context is expected"));
}

TEST_CASE("the flags of mount(8), of which the last one counts") {
    auto flags = [](const std::string& options) { return parse("h1", options)->mount_flags; };
    CHECK(flags("") == (MS_NODEV | MS_NOSUID));
    CHECK(flags("dev,suid,rw") == 0);
    CHECK(flags("dev,suid,ro,nosuid,noexec") == (MS_RDONLY | MS_NOSUID | MS_NOEXEC));
    CHECK(flags("dev,suid,noatime,relatime") == MS_RELATIME);
    CHECK(flags("dev,suid,relatime,norelatime,nodiratime") == MS_NODIRATIME);
    CHECK(flags("dev,suid,strictatime,sync,dirsync") ==
          (MS_STRICTATIME | MS_SYNCHRONOUS | MS_DIRSYNC));
    const auto again = parse("h1", "remount,ro,relatime,user_id=0,group_id=0,default_permissions");
    REQUIRE(again.is_ok());
    CHECK(again->remount);
    CHECK((again->mount_flags & MS_RDONLY) != 0);
}

TEST_CASE("a loss fences its author unless on_loss says otherwise") {
    CHECK(parse("h1")->client.on_loss == client::OnLoss::author);
    CHECK(says(options_in_force(*parse("h1")), "on_loss=author\n"));
    CHECK(parse("h1", "on_loss=mount")->client.on_loss == client::OnLoss::mount);
    CHECK(parse("h1", "on_loss=continue")->client.on_loss == client::OnLoss::go_on);
    CHECK(parse("h1", "on_loss=mount,on_loss=author")->client.on_loss == client::OnLoss::author);
    CHECK(says(refusal("h1", "on_loss=all"), "author, mount or continue"));
    CHECK(says(refusal("h1", "on_loss"), "author, mount or continue"));
}

TEST_CASE("inotify is off by default, and refused where replays cannot work") {
    CHECK_FALSE(parse("h1")->inotify);
    CHECK(parse("h1", "inotify")->inotify);
    CHECK_FALSE(parse("h1", "inotify,ro,noinotify")->inotify);
    CHECK(says(refusal("h1", "ro,inotify"), "read-only bind mount"));
    CHECK(says(refusal("h1", "inotify,idmap"), "does not work with idmap"));
    CHECK(check_live_options("inotify").is_ok());
}

TEST_CASE("everything is quick unless an option says what is to wait") {
    CHECK(parse("h1")->kernel_cache);
    CHECK_FALSE(parse("h1", "kernel_cache=0")->kernel_cache);
    const auto deferred = [](const std::string& given) {
        const MountOptions options = *parse("h1", given);
        const client::Deferred what = deferred_by(options.mount_flags, options);
        return std::pair(what.names, what.close);
    };
    CHECK(deferred("") == std::pair(true, true));
    CHECK(deferred("dirsync") == std::pair(false, true));
    CHECK(deferred("sync_close") == std::pair(true, false));
    CHECK(deferred("sync") == std::pair(false, false));
}

}  // namespace lumeofs::fusefs
