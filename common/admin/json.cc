// SPDX-License-Identifier: Apache-2.0
#include "common/admin/json.h"

#include <cmath>
#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs {
namespace {

constexpr int kDepthMax = 32;  // the library copies and prints by recursion

// Values are valid UTF-8 (see bytes_to_unicode). Invalid bytes in keys are replaced.
std::string printed(const nlohmann::ordered_json& tree, int indent) {
    return tree.dump(indent, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace

Json::Json(bool value) : tree_(std::make_shared<Tree>(value)) {}
Json::Json(double value) : tree_(std::make_shared<Tree>(std::round(value * 1e6) / 1e6)) {}
Json::Json(std::string_view text) : tree_(std::make_shared<Tree>(bytes_to_unicode(text))) {}
Json::Json(const Json& other) = default;
Json& Json::operator=(const Json& other) = default;
Json::~Json() = default;

Json::Json(const std::vector<Json>& items) : tree_(std::make_shared<Tree>(Tree::array())) {
    for (const Json& item : items) tree_->push_back(item.tree());
}

Json::Json(std::initializer_list<Field> fields) {
    for (const Field& field : fields) set(field.key, field.value);
}

Json Json::whole(uint64_t bits, bool is_signed) {
    Json result;
    const auto value = static_cast<int64_t>(bits);
    result.tree_ = std::make_shared<Tree>(is_signed && value < 0 ? Tree(value) : Tree(bits));
    return result;
}

Json Json::object() {
    Json result;
    result.tree_ = std::make_shared<Tree>(Tree::object());
    return result;
}

Json Json::parse(std::string_view text) {
    bool deep = false;
    const auto keep = [&deep](int depth, Tree::parse_event_t, Tree&) {
        deep |= depth > kDepthMax;
        return !deep;
    };
    Tree tree = Tree::parse(text, keep, false);
    Json result;
    if (!deep && !tree.is_discarded()) result.tree_ = std::make_shared<Tree>(std::move(tree));
    return result;
}

const Json::Tree& Json::tree() const {
    static const Tree null;
    return tree_ ? *tree_ : null;
}

Json Json::part(const Tree& inner) const {
    Json result;
    result.tree_ = std::shared_ptr<Tree>(tree_, const_cast<Tree*>(&inner));
    return result;
}

Json& Json::set(std::string_view key, const Json& value) {
    if (!is_object()) *this = object();
    if (tree_.use_count() > 1) tree_ = std::make_shared<Tree>(*tree_);
    (*tree_)[std::string(key)] = value.tree();
    return *this;
}

Json& Json::merge(const Json& fields) {
    for (const std::string& key : fields.keys()) set(key, fields[key]);
    return *this;
}

bool Json::is_null() const { return tree().is_null(); }
bool Json::is_object() const { return tree().is_object(); }

Json Json::operator[](std::string_view key) const {
    const auto found = tree().find(std::string(key));
    return found == tree().end() ? Json() : part(*found);
}

std::vector<Json> Json::items() const {
    std::vector<Json> result;
    if (!tree().is_array()) return result;
    for (const Tree& item : tree()) result.push_back(part(item));
    return result;
}

std::vector<std::string> Json::keys() const {
    std::vector<std::string> result;
    if (!is_object()) return result;
    for (auto at = tree().begin(); at != tree().end(); ++at) result.push_back(at.key());
    return result;
}

std::string Json::text() const {
    if (is_null()) return "";
    return tree().is_string() ? unicode_to_bytes(tree().get_ref<const std::string&>()) : compact();
}

uint64_t Json::number() const {
    return tree().is_number_unsigned() ? tree().get<uint64_t>() : parse_number(text()).value_or(0);
}

double Json::real() const { return tree().is_number() ? tree().get<double>() : 0; }
bool Json::flag() const { return text() == "true" || text() == "1"; }

std::string Json::compact() const { return printed(tree(), -1); }
std::string Json::indented() const { return printed(tree(), 2) + "\n"; }

std::string Json::by_lines() const {
    const std::vector<Json> list = (*this)["items"].items();
    if (list.empty()) return compact() + "\n";
    std::string out = "{\"items\":[\n";
    for (const Json& item : list) out += item.compact() + (&item == &list.back() ? "\n]" : ",\n");
    for (const std::string& key : keys()) {
        if (key != "items") out += "," + Json(key).compact() + ":" + (*this)[key].compact();
    }
    return out + "}\n";
}

}  // namespace lumeofs
