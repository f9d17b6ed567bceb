// SPDX-License-Identifier: Apache-2.0
#include "http/owner_names.h"

#include <grp.h>
#include <pwd.h>

#include <chrono>
#include <map>
#include <mutex>

namespace lumeofs::http {
namespace {

constexpr size_t kAccountBytesMax = 1 << 20;  // a group's entry lists its members

std::string account_name(uint32_t id, bool is_group, std::vector<char>& buffer) {
    if (is_group) {
        group entry{}, *found = nullptr;
        getgrgid_r(id, &entry, buffer.data(), buffer.size(), &found);
        return found != nullptr ? found->gr_name : "";
    }
    passwd entry{}, *found = nullptr;
    getpwuid_r(id, &entry, buffer.data(), buffer.size(), &found);
    return found != nullptr ? found->pw_name : "";
}

}  // namespace

void add_owner_names(Json* list) {
    // A name service that hangs then holds one request, instead of all that the server allows.
    static std::timed_mutex turn;
    const std::unique_lock lock(turn, std::chrono::seconds(1));
    std::vector<Json> items = (*list)["items"].items();
    if (!lock || items.empty()) return;
    std::vector<char> buffer(kAccountBytesMax);
    std::map<std::pair<uint32_t, bool>, std::string> names;
    for (Json& item : items) {
        const bool is_group = item["kind"].text() == "group";
        const Json id = item[is_group || item["kind"].text() == "user" ? "id" : "uid"];
        if (id.is_null() || id.text() != std::to_string(static_cast<uint32_t>(id.number())))
            continue;
        const auto [name, is_new] =
            names.try_emplace({static_cast<uint32_t>(id.number()), is_group});
        if (is_new) name->second = account_name(name->first.first, is_group, buffer);
        if (!name->second.empty()) item.set("owner_name", name->second);
    }
    list->set("items", items);
}

}  // namespace lumeofs::http
