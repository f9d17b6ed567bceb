// SPDX-License-Identifier: Apache-2.0
#include "sdk/paths.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>

namespace lumeofs::sdk {
namespace {

constexpr int kLinksFollowedMax = 40;

// The walk remembers its way, as a kernel does: the leader knows no ".." of a snapshot.
struct Walk {
    CallPtr call;
    Last last;
    std::function<void(const Place&)> next;
    std::vector<InodeId> directories;  // from the root to the one in which it stands
    int links = 0;
};
using WalkPtr = std::shared_ptr<Walk>;

void walk_on(const WalkPtr& way, const std::string& path);

// The client keeps the number of an inode of a snapshot only while it is counted.
void hold(Call& call, InodeId ino) {
    call.vfs.kernel_counts(ino, 1);
    call.at_end([&vfs = call.vfs, ino](const Outcome&) { vfs.kernel_counts(ino, -1); });
}

void follow(const WalkPtr& way, const Place& link, const std::string& rest) {
    Call& call = *way->call;
    if (++way->links > kLinksFollowedMax) return call.end(Errc::loop);
    const auto go_on = [=](const Result<std::string>& target) {
        if (is_gone(target.code())) return walk_on(way, link.name + rest);
        if (!target) return way->call->end(target.status());
        if (target->starts_with('/')) way->directories.resize(1);
        walk_on(way, *target + rest);
    };
    call.vfs.readlink(call.caller, link.attr->ino, call.step(go_on));
}

void walk_on(const WalkPtr& way, const std::string& path) {
    const size_t from = std::min(path.find_first_not_of('/'), path.size());
    const size_t to = std::min(path.find('/', from), path.size());
    const std::string name = from == to ? "." : path.substr(from, to - from);
    const std::string rest = path.substr(to);
    const bool is_last = rest.find_first_not_of('/') == std::string::npos;
    const bool must_be_directory = !rest.empty();
    if (name == ".." && way->directories.size() > 1) way->directories.pop_back();
    const Place unseen{way->directories.back(), name, must_be_directory, std::nullopt};
    if (is_last && way->last == Last::unseen) return way->next(unseen);
    Call& call = *way->call;
    const auto go_on = call.step([=](const Result<client::Attr>& found) {
        if (is_last && found.code() == Errc::noent) return way->next(unseen);
        if (!found) return way->call->end(found.status());
        hold(*way->call, found->ino);
        Place place = unseen;
        place.attr = *found;
        if (S_ISLNK(found->mode) && (must_be_directory || way->last == Last::followed))
            return follow(way, place, rest);
        if (must_be_directory && !S_ISDIR(found->mode)) return way->call->end(Errc::notdir);
        if (is_last) return way->next(place);
        if (!place.is_dots()) way->directories.push_back(found->ino);
        walk_on(way, rest);
    });
    if (unseen.is_dots()) return call.vfs.getattr(call.caller, unseen.directory, 0, go_on);
    call.vfs.lookup(call.caller, unseen.directory, name, go_on);
}

}  // namespace

Result<std::string> path_from(const char* text) {
    if (text == nullptr) return Status(Errc::inval, "a path is null");
    const size_t length = strnlen(text, kMaxPathBytes);
    if (length == 0) return Status(Errc::noent, "a path is empty: the root is \"/\"");
    if (length == kMaxPathBytes) return Errc::nametoolong;
    return std::string(text, length);
}

void walk(const CallPtr& call,
          std::string path,
          Last last,
          std::function<void(const Place&)> next) {
    walk_on(std::make_shared<Walk>(Walk{call, last, std::move(next), {call->vfs.root()}}), path);
}

void find(const CallPtr& call,
          std::string path,
          Last last,
          std::function<void(const client::Attr&)> next) {
    walk(call, std::move(path), last, [call, next = std::move(next)](const Place& place) {
        place.attr ? next(*place.attr) : call->end(Errc::noent);
    });
}

}  // namespace lumeofs::sdk
