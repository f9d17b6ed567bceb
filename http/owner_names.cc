// SPDX-License-Identifier: Apache-2.0
#include "http/owner_names.h"

#include <grp.h>
#include <pwd.h>

#include <chrono>
#include <map>
#include <mutex>

#include "common/base/text.h"
#include "common/base/words.h"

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

// As "user 103" or "group 7", if it has one.
std::string owner_in(const Json& item) {
    if (!item["uid"].is_null()) return "user " + item["uid"].text();
    if (item["code"].text() != "QUOTA_FULL") return item["kind"].text() + " " + item["id"].text();
    const std::string subject = item[item["about"].is_null() ? "subject" : "about"].text();
    return subject.starts_with('@') ? subject.substr(subject.find(' ') + 1) : subject;
}

class OwnerNames {
public:
    Json add_to(Json item) {
        const std::string owner = owner_in(item);
        const auto [name, is_new] = names_.try_emplace(owner);
        if (is_new) name->second = look_up(owner);
        if (!name->second.empty()) item.set("owner_name", name->second);
        return item;
    }

private:
    std::string look_up(std::string_view owner) {
        const std::string_view kind = take_until(owner, ' ');
        const uint64_t id = parse_number(owner).value_or(UINT64_MAX);
        if ((kind != "user" && kind != "group") || id > UINT32_MAX) return "";
        buffer_.resize(kAccountBytesMax);
        return account_name(static_cast<uint32_t>(id), kind == "group", buffer_);
    }

    std::map<std::string, std::string> names_;
    std::vector<char> buffer_;
};

}  // namespace

void add_owner_names(Json* answer) {
    // A name service that hangs then holds one request, instead of all that the server allows.
    static std::timed_mutex turn;
    const std::unique_lock lock(turn, std::chrono::seconds(1));
    if (!lock) return;
    OwnerNames names;
    for (const char* list : {"items", "problems"}) {
        std::vector<Json> items = (*answer)[list].items();
        for (Json& item : items) {
            item = names.add_to(item);
            if (const Json by = item["removed_by"]; by.is_object())
                item.set("removed_by", names.add_to(by));
        }
        if (!items.empty()) answer->set(list, items);
    }
}

}  // namespace lumeofs::http
