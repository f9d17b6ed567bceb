// SPDX-License-Identifier: Apache-2.0
#include "sdk/paths.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>

namespace lumeofs::sdk {
namespace {

constexpr int kLinksFollowedMax = 40;

struct Walk {
    CallPtr call;
    Last last;
    std::function<void(const Place&)> next;
    int links = 0;
};
using WalkPtr = std::shared_ptr<Walk>;

void walk_from(const WalkPtr& way, InodeId directory, const std::string& path);

void follow(const WalkPtr& way, const Place& link, const std::string& rest) {
    Call& call = *way->call;
    if (++way->links > kLinksFollowedMax) return call.end(Errc::loop);
    const auto go_on = [=](const Result<std::string>& target) {
        if (is_gone(target.code())) return walk_from(way, link.directory, link.name + rest);
        if (!target) return way->call->end(target.status());
        walk_from(
            way, target->starts_with('/') ? way->call->vfs.root() : link.directory, *target + rest);
    };
    call.vfs.readlink(call.caller, link.attr->ino, call.step(go_on));
}

void walk_from(const WalkPtr& way, InodeId directory, const std::string& path) {
    const size_t from = std::min(path.find_first_not_of('/'), path.size());
    const size_t to = std::min(path.find('/', from), path.size());
    const std::string name = from == to ? "." : path.substr(from, to - from);
    const std::string rest = path.substr(to);
    const bool is_last = rest.find_first_not_of('/') == std::string::npos;
    const bool must_be_directory = !rest.empty();
    const Place unseen{directory, name, must_be_directory, std::nullopt};
    if (is_last && way->last == Last::unseen) return way->next(unseen);
    const auto go_on = [=](const Result<client::Attr>& found) {
        if (is_last && found.code() == Errc::noent) return way->next(unseen);
        if (!found) return way->call->end(found.status());
        Place place = unseen;
        place.attr = *found;
        if (S_ISLNK(found->mode) && (must_be_directory || way->last == Last::followed))
            return follow(way, place, rest);
        if (must_be_directory && !S_ISDIR(found->mode)) return way->call->end(Errc::notdir);
        is_last ? way->next(place) : walk_from(way, found->ino, rest);
    };
    way->call->vfs.lookup(way->call->caller, directory, name, way->call->step(go_on));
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
    walk_from(std::make_shared<Walk>(Walk{call, last, std::move(next)}), call->vfs.root(), path);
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
