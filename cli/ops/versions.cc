// SPDX-License-Identifier: Apache-2.0
// `lumeofs versions`: the versions of one file in the live tree, in snapshots and in the trash.
#include <algorithm>
#include <filesystem>
#include <map>

#include "cli/ops/ops.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

// The path is in the form of the answers. Its directory may have been replaced since, and then only
// the listing of a directory above has the entry.
ApiAnswer trashed_versions(Call& call, const std::string& path) {
    for (std::filesystem::path listed = path;; listed = listed.parent_path()) {
        ApiRequest request = call.request("GET /trash");
        request.arguments.merge({{"path", listed.string()}, {"limit", 1'000}});
        ApiAnswer answer = call.ask(request);
        if (answer.status == 404 && listed.has_relative_path()) continue;
        if (!answer.is_ok()) return answer;
        std::vector<Json> items = answer.json["items"].items();
        std::erase_if(items, [&path](const Json& one) {
            return one["path"].text() != path && one["path"].text() != path + "/";
        });
        return api_list(items);
    }
}

// Of the snapshots with equal contents, the newest stands for all.
std::vector<Json> without_repeats(std::vector<Json> items) {
    std::ranges::stable_sort(
        items, std::greater<>(), [](const Json& one) { return one["taken_at"].text(); });
    std::vector<Json> distinct;
    std::map<std::string, size_t> positions;
    for (const Json& one : items) {
        std::string contents;
        for (const char* key : {"inode", "data_version", "size", "modified_at"})
            contents += one[key].text() + " ";
        if (one["snapshot"].is_null()) {
            distinct.push_back(one);
            continue;
        }
        const auto [known, is_new] = positions.try_emplace(contents, distinct.size());
        if (is_new) distinct.push_back(one);
        Json& shown = distinct[known->second];
        shown.set("copies", shown["copies"].number() + 1);
    }
    return distinct;
}

std::string versions_text(const Json& list, const Json& volume) {
    std::vector<Json> items = without_repeats(list["items"].items());
    std::ranges::stable_sort(items, std::greater<>(), [](const Json& one) {
        return std::pair(one["source"].text() == "live", one["modified_at"].text());
    });
    std::string next;
    for (Json& one : items) {
        const std::string source = one["source"].text();
        one.set("where",
                source == "snapshot" ? count_text(one["copies"].number(), "snapshot")
                : source == "trash"  ? "trash since " + one["removed_at"].text()
                                     : source);
        if (source == "trash" && next.empty())
            next = format("from the trash: lumeofs trash restore {} --inode {} --to NEW_PATH{}\n",
                          shell_word(one["path"].text()),
                          one["inode"].text(),
                          volume.is_null() ? "" : " --volume " + volume.text());
    }
    return table_text(items, "MODIFIED=modified_at SIZE=size INO=inode WHERE=where PATH=path") +
           next;
}

}  // namespace

int list_versions(Call& call) {
    ApiRequest request = call.request("GET /snapshots/versions");
    request.arguments.set("path", call["remote"]);
    const ApiAnswer kept = call.ask(request);
    if (!kept.is_ok()) return call.complain(kept);
    const ApiAnswer trashed = trashed_versions(call, kept.json["path"].text());
    if (!trashed.is_ok()) return call.complain(trashed);
    std::vector<Json> items;
    for (Json one : kept.json["items"].items())
        items.push_back(one.set("source", one["snapshot"].is_null() ? "live" : "snapshot"));
    for (Json one : trashed.json["items"].items()) items.push_back(one.set("source", "trash"));
    const Show show = [&call](const Json& list) { return versions_text(list, call["volume"]); };
    if (!items.empty()) return call.tell(api_list(items), show);
    return call.complain(api_error(
        404,
        "not_found",
        kept.json["path"].text() + " does not exist, and neither a snapshot nor the trash has it"));
}

}  // namespace lumeofs::cli
