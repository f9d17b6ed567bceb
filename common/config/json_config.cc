// SPDX-License-Identifier: Apache-2.0
#include "common/config/json_config.h"

#include <absl/strings/match.h>
#include <absl/strings/str_join.h>
#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>
#include "common/base/absl_view.h"
#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/nearest_name.h"
#include "common/config/relaxed_json.h"

namespace lumeofs {

namespace {

using Json = nlohmann::json;
constexpr uint64_t kMaxConfigBytes = 1u << 20;

std::string shown(const Json& value) {
    return excerpt(value.dump(-1, ' ', false, Json::error_handler_t::replace));
}

// Hears only what is wrong with a text.
struct FirstError final : nlohmann::json_sax<Json> {
    std::string text;                         // "line 1, column 2: …"
    std::string twice;                        // the first repeated key
    std::vector<std::set<std::string>> keys;  // of each open object

    bool null() override { return true; }
    bool boolean(bool /*value*/) override { return true; }
    bool number_integer(int64_t /*value*/) override { return true; }
    bool number_unsigned(uint64_t /*value*/) override { return true; }
    bool number_float(double /*value*/, const std::string& /*text*/) override { return true; }
    bool string(std::string& /*value*/) override { return true; }
    bool binary(Json::binary_t& /*value*/) override { return true; }
    bool start_object(size_t /*size*/) override {
        keys.emplace_back();
        return true;
    }
    bool key(std::string& name) override {
        if (!keys.back().insert(name).second && twice.empty()) twice = name;
        return true;
    }
    bool end_object() override {
        keys.pop_back();
        return true;
    }
    bool start_array(size_t /*size*/) override { return true; }
    bool end_array() override { return true; }
    bool parse_error(size_t /*at*/,
                     const std::string& /*token*/,
                     const Json::exception& error) override {
        text = error.what();  // "[…] parse error at line 1, column 2: …"
        text.erase(0, std::min(text.find("line "), text.size()));
        return false;
    }
};

// The key that may have been meant, else all keys.
std::string advice(std::string_view key, const std::set<std::string, std::less<>>& known) {
    const std::string_view nearest = nearest_name(key, {known.begin(), known.end()});
    return nearest.empty() ? "valid keys are: " + absl::StrJoin(known, ", ")
                           : fmt::format("did you mean \"{}\"?", nearest);
}

std::string whole_number(std::string_view unit, uint64_t low, uint64_t high) {
    return fmt::format(
        "a whole number{}{} from {} to {}", unit.empty() ? "" : " of ", unit, low, high);
}

// Nothing if the value has the wrong type.
std::optional<Result<uint64_t>> count_of(const Json& value, std::string_view unit) {
    if (value.is_number_unsigned()) return value.get<uint64_t>();
    if (!value.is_string()) return std::nullopt;
    return parse_in_unit(value.get_ref<const std::string&>(), unit);
}

}  // namespace

// One JSON object that was handed out, and which of its keys were asked for.
struct JsonConfig::Node {
    const Json* object;  // null: the section is absent
    std::string path;    // "log." before the keys of section log
    std::set<std::string, std::less<>> known;

    const Json* ask(std::string_view key) {
        known.emplace(key);
        if (object == nullptr) return nullptr;
        auto it = object->find(std::string(key));
        return it == object->end() ? nullptr : &*it;
    }
};

struct JsonConfig::File {
    std::string name;
    Json root;
    std::deque<Node> nodes;  // stable addresses, in the order in which they were handed out
    Status error;

    void wrong(const Node& node,
               std::string_view key,
               const Json& value,
               std::string_view must_be) {
        if (!error.is_ok()) return;
        error = Status(
            Errc::config,
            fmt::format(
                "{}: \"{}{}\" is {}, but must be {}", name, node.path, key, shown(value), must_be));
    }
    void missing(const Node& node, std::string_view key, std::string_view must_be) {
        if (!error.is_ok()) return;
        error = Status(
            Errc::config,
            fmt::format("{}: \"{}{}\" is missing; it must be {}", name, node.path, key, must_be));
    }
};

Result<JsonConfig> JsonConfig::load(FileSystem& fs, const std::string& path) {
    auto bytes = read_file(fs, path, kMaxConfigBytes);
    if (!bytes.is_ok()) {
        return Status(Errc::config,
                      path + ": cannot be read: " + std::string(bytes.status().text()));
    }
    return parse(as_text(bytes.value()), path);
}

Result<JsonConfig> JsonConfig::parse(std::string_view text, std::string file_name) {
    auto file = std::make_shared<File>();
    file->name = std::move(file_name);
    const Result<std::string> strict = to_strict_json(text);
    if (!strict) return strict.status().with_context(file->name);
    FirstError first;
    if (!Json::sax_parse(*strict, &first))
        return Status(Errc::config,
                      file->name + ": is not valid JSON at " + excerpt(first.text, 300));
    file->root = Json::parse(*strict, nullptr, false);
    if (!file->root.is_object()) {
        return Status(Errc::config, file->name + ": must be one JSON object");
    }
    if (!first.twice.empty()) {
        return Status(Errc::config,
                      fmt::format("{}: \"{}\" appears twice", file->name, excerpt(first.twice)));
    }
    file->nodes.push_back(Node{&file->root, "", {}});
    Node* root = &file->nodes.back();
    return JsonConfig(std::move(file), root);
}

bool JsonConfig::has(std::string_view key) const {
    return node_->object != nullptr && node_->object->contains(std::string(key));
}

uint64_t JsonConfig::number(
    std::string_view key, uint64_t fallback, uint64_t low, uint64_t high, std::string_view unit) {
    const Json* value = node_->ask(key);
    if (value == nullptr) return fallback;
    const std::optional<Result<uint64_t>> found = count_of(*value, unit);
    if (found && found->is_ok() && **found >= low && **found <= high) return **found;
    file_->wrong(*node_,
                 key,
                 *value,
                 whole_number(unit, low, high) + (found ? cause_of(found->status()) : ""));
    return fallback;
}

bool JsonConfig::flag(std::string_view key, bool fallback) {
    const Json* value = node_->ask(key);
    if (value == nullptr) return fallback;
    if (value->is_boolean()) return value->get<bool>();
    file_->wrong(*node_, key, *value, "true or false");
    return fallback;
}

std::string JsonConfig::text(std::string_view key, std::string fallback) {
    const Json* value = node_->ask(key);
    if (value == nullptr) return fallback;
    if (value->is_string()) return value->get<std::string>();
    file_->wrong(*node_, key, *value, "a string");
    return fallback;
}

std::string JsonConfig::host(std::string_view key, const std::string& fallback) {
    const std::string given = fallback.empty() ? required_text(key) : text(key, fallback);
    const Result<std::string> parsed = parse_host(given);
    if (parsed) return *parsed;
    const bool has_port = given.find(',') == given.npos && parse_metads(given).is_ok();
    refuse(key,
           has_port ? "a host without a port; use \"port\" for that"
                    : "a host name or address" + cause_of(parsed.status()));
    return fallback;
}

std::string JsonConfig::choice(std::string_view key,
                               std::string fallback,
                               std::initializer_list<std::string_view> allowed) {
    const Json* value = node_->ask(key);
    if (value == nullptr) return fallback;
    const std::string given = value->is_string() ? value->get<std::string>() : "";
    std::string list;
    for (std::string_view one : allowed) {
        if (value->is_string() && absl::EqualsIgnoreCase(given, to_absl(one)))
            return std::string(one);
        if (!list.empty()) list += ", ";
        list += fmt::format("\"{}\"", one);
    }
    file_->wrong(*node_, key, *value, (allowed.size() > 1 ? "one of " : "") + list);
    return fallback;
}

std::vector<std::string> JsonConfig::texts(std::string_view key) {
    const Json* value = node_->ask(key);
    std::vector<std::string> found;
    if (value == nullptr) return found;
    if (value->is_string()) return {value->get<std::string>()};
    bool fits = value->is_array();
    if (fits) {
        for (const Json& one : *value) {
            fits = fits && one.is_string();
            if (one.is_string()) found.push_back(one.get<std::string>());
        }
    }
    if (fits) return found;
    file_->wrong(*node_, key, *value, "a string or a list of strings");
    return {};
}

uint64_t JsonConfig::required_number(std::string_view key, uint64_t low, uint64_t high) {
    if (!has(key)) {
        node_->known.emplace(key);
        file_->missing(*node_, key, whole_number("", low, high));
        return low;
    }
    return number(key, low, low, high);
}

NodeId JsonConfig::required_node(std::string_view key) {
    const Json* value = node_->ask(key);
    if (value == nullptr || !value->is_string()) return NodeId{required_number(key, 1, kMaxNodeId)};
    const NodeId node = parse_node_name(value->get<std::string>());
    if (!node) refuse(key, "a number, or a name such as \"master-1\" or \"datanode-1\"");
    return node;
}

std::string JsonConfig::required_text(std::string_view key) {
    if (!has(key)) {
        node_->known.emplace(key);
        file_->missing(*node_, key, "a string");
        return "";
    }
    std::string found = text(key, "");
    if (found.empty()) refuse(key, "a string that is not empty");
    return found;
}

std::vector<std::string> JsonConfig::required_texts(std::string_view key) {
    if (!has(key)) {
        node_->known.emplace(key);
        file_->missing(*node_, key, "a string or a list of strings");
        return {};
    }
    std::vector<std::string> found = texts(key);
    bool fits = !found.empty();
    for (const std::string& one : found) fits = fits && !one.empty();
    if (!fits) refuse(key, "a non-empty string or a list of non-empty strings");
    return found;
}

JsonConfig JsonConfig::section(std::string_view key) {
    const Json* value = node_->ask(key);
    if (value != nullptr && !value->is_object()) {
        file_->wrong(*node_, key, *value, "an object in braces");
        value = nullptr;
    }
    file_->nodes.push_back(Node{value, fmt::format("{}{}.", node_->path, key), {}});
    return JsonConfig(file_, &file_->nodes.back());
}

std::vector<JsonConfig> JsonConfig::sections(std::string_view key) {
    const Json* value = node_->ask(key);
    std::vector<JsonConfig> found;
    if (value == nullptr) return found;
    bool fits = value->is_array();
    for (size_t i = 0; fits && i < value->size(); ++i) fits = (*value)[i].is_object();
    if (!fits) {
        file_->wrong(*node_, key, *value, "a list of objects in braces");
        return found;
    }
    for (size_t i = 0; i < value->size(); ++i) {
        file_->nodes.push_back(
            Node{&(*value)[i], fmt::format("{}{}[{}].", node_->path, key, i), {}});
        found.push_back(JsonConfig(file_, &file_->nodes.back()));
    }
    return found;
}

void JsonConfig::refuse(std::string_view key, std::string_view must_be) {
    const Json* value = node_->ask(key);
    if (value == nullptr) {
        file_->missing(*node_, key, must_be);
    } else {
        file_->wrong(*node_, key, *value, must_be);
    }
}

Status JsonConfig::finish() const {
    // First, because a key that is missing is often there in another spelling.
    for (const Node& node : file_->nodes) {
        if (node.object == nullptr) continue;
        for (const auto& [key, value] : node.object->items()) {
            if (node.known.contains(key)) continue;
            return Status(Errc::config,
                          fmt::format("{}: unknown key \"{}{}\"; {}",
                                      file_->name,
                                      node.path,
                                      excerpt(key),
                                      advice(excerpt(key), node.known)));
        }
    }
    return file_->error;
}

}  // namespace lumeofs
