// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/form_policy.h"

#include <absl/strings/str_replace.h>
#include <absl/time/time.h>
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "common/admin/json.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/config/json_config.h"
#include "common/config/relaxed_json.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/tags.h"

namespace lumeofs::s3 {
namespace {

// The fields that say how to store the object and how to answer. Others are the page's own.
constexpr std::string_view kHeaderFields =
    "acl tagging x-amz-* cache-control content-disposition content-encoding content-language "
    "content-md5 content-type expires if-match if-none-match redirect success_action_redirect "
    "success_action_status";

Status invalid_policy(const std::string& cause) {
    return error(Code::invalid_policy_document, "invalid policy: " + cause);
}

// 2027-01-31T12:00:00Z, with or without a fraction.
std::optional<int64_t> parse_expiration(const std::string& text) {
    absl::Time time;
    if (!text.ends_with('Z') || !absl::ParseTime(absl::RFC3339_full, text, &time, nullptr))
        return std::nullopt;
    return absl::ToUnixSeconds(time);
}

// Amazon's manual adds two escapes to JSON, and its example has a final comma.
Result<Json> parse_policy(std::string encoded) {
    std::erase_if(encoded, [](char one) { return one == '\r' || one == '\n'; });
    const std::optional<std::string> text = from_base64(encoded);
    if (!text) return invalid_policy("it is not in Base64");
    const std::string relaxed =
        absl::StrReplaceAll(*text, {{R"(\\)", R"(\\)"}, {R"(\$)", "$"}, {R"(\v)", R"(\u000b)"}});
    const Result<std::string> strict = to_strict_json(relaxed);
    Json policy = strict ? Json::parse(*strict) : Json();
    if (policy.is_object()) return policy;
    // Only this parser tells the position of an error.
    return invalid_policy(excerpt(JsonConfig::parse(relaxed, "its text").status().text(), 160));
}

// A checksum can only make the upload fail.
bool needs_condition(std::string_view field) {
    return !is_form_signature_field(field) && !field.starts_with("x-ignore-") &&
           !field.starts_with("x-amz-checksum-");
}

class PolicyCheck {
public:
    explicit PolicyCheck(const Fields& fields) : fields_(fields) {}

    Result<SizeRange> run(int64_t now_seconds) {
        LFS_ASSIGN(const Json policy, parse_policy(field_value(fields_, "policy")));
        const std::optional<int64_t> expiration = parse_expiration(policy["expiration"].text());
        const std::vector<Json> conditions = policy["conditions"].items();
        if (!expiration) return invalid_policy("expiration must be like 2027-01-31T12:00:00Z");
        if (conditions.empty()) return invalid_policy("it has no conditions");
        if (*expiration <= now_seconds) return error(Code::access_denied, "the form has expired");
        for (const Json& condition : conditions) LFS_TRY(check(condition));
        for (const auto& [name, value] : fields_) {
            if (needs_condition(name) && !checked_.contains(name))
                return error(Code::access_denied,
                             "the policy has no condition for " + excerpt(name));
        }
        return sizes_;
    }

private:
    Status check(const Json& condition) {
        if (condition.is_object() && !condition.keys().empty()) {
            for (const std::string& name : condition.keys())
                LFS_TRY(compare(lower_case(name), condition[name].text(), false));
            return {};
        }
        const std::vector<Json> words =
            condition.is_object() ? std::vector<Json>() : condition.items();
        if (words.size() == 3) {
            const std::string verb = lower_case(words[0].text()),
                              name = lower_case(words[1].text());
            const auto least = parse_number(name), most = parse_number(words[2].text());
            if (verb == "content-length-range" && least && most) {
                sizes_ = {std::max(sizes_.least, *least), std::min(sizes_.most, *most)};
                return {};
            }
            if ((verb == "eq" || verb == "starts-with") && name.starts_with('$'))
                return compare(name.substr(1), words[2].text(), verb != "eq");
        }
        return invalid_policy("unknown condition " + excerpt(condition.compact()));
    }

    Status compare(const std::string& name, const std::string& wanted, bool is_prefix) {
        checked_.insert(name);
        const std::string value = field_value(fields_, name);
        bool holds = is_prefix ? value.starts_with(wanted) : value == wanted;
        if (is_prefix && name == "content-type") {  // a browser takes the last type of a list
            for (const std::string_view type : split(value, ','))
                holds = holds && trim(type).starts_with(wanted);
        }
        if (holds) return {};
        return error(Code::access_denied,
                     fmt::format("by the policy, {} must {} '{}'",
                                 excerpt(name),
                                 is_prefix ? "start with" : "be",
                                 excerpt(wanted)));
    }

    const Fields& fields_;
    std::set<std::string> checked_;
    SizeRange sizes_{0, kBodyBytesMax};
};

std::string with_file_name(std::string text, const std::string& file_name) {
    constexpr std::string_view kVariable = "${filename}";
    // Many variables and a long name would multiply. The caller refuses a text beyond the bound.
    for (size_t at = text.find(kVariable); at != text.npos && text.size() <= kFormTextBytesMax;
         at = text.find(kVariable, at + file_name.size()))
        text.replace(at, kVariable.size(), file_name);
    return text;
}

// A page's own field, such as a group of check boxes, may be repeated. The policy sees a list.
Status add_field(const std::string& name, std::string value, Fields* fields) {
    const auto earlier = std::ranges::find(*fields, name, &Fields::value_type::first);
    if (earlier == fields->end()) {
        fields->emplace_back(name, std::move(value));
    } else if (name == "key" || is_form_signature_field(name) || is_listed(kHeaderFields, name)) {
        return error(Code::invalid_argument, "the field " + excerpt(name) + " is repeated");
    } else {
        earlier->second.append(",").append(value);
    }
    return {};
}

Status add_as_header(const std::string& field, std::string value, Request* request) {
    const std::string name = field == "acl" || field == "tagging" ? "x-amz-" + field : field;
    if (field == "tagging") {
        LFS_ASSIGN(const Tags tags, parse_tag_document(value));
        value = tag_header(tags);
    }
    if (!is_header_name(name) || !is_header_value(value))
        return error(Code::invalid_argument, "invalid character in the field " + excerpt(field));
    if (request->has_header(name))
        return error(Code::invalid_argument, "the field " + excerpt(name) + " is repeated");
    request->headers.emplace_back(name, std::move(value));
    return {};
}

}  // namespace

Result<FormUpload> admit_form(const Request& post, const Form& form, int64_t now_seconds) {
    Fields fields{{"bucket", post.bucket}};
    size_t bytes = 0;
    for (const auto& [name, value] : form.fields) {
        if (name == "bucket" && value != post.bucket)
            return error(Code::access_denied, "the form is for another bucket");
        if (name == "bucket") continue;
        std::string text =
            is_form_signature_field(name) ? value : with_file_name(value, form.file_name);
        bytes += text.size();
        if (bytes > kFormTextBytesMax)
            return error(Code::max_post_pre_data_length_exceeded, "the file's name is too long");
        LFS_TRY(add_field(name, std::move(text), &fields));
    }
    FormUpload upload{{post.method, post.path, post.bucket, field_value(fields, "key"), {}, {}},
                      {}};
    Request& request = upload.request;
    if (request.key.empty())
        return error(Code::invalid_argument, "the form needs a field named key before its file");
    LFS_ASSIGN(upload.sizes, PolicyCheck(fields).run(now_seconds));
    upload.sizes.most = std::min(upload.sizes.most,
                                 parse_number(post.header("content-length")).value_or(UINT64_MAX));
    request.path.append(post.path.ends_with('/') ? "" : "/").append(request.key);
    for (const auto& [name, value] : fields) {
        if (is_listed(kHeaderFields, name) && !is_form_signature_field(name))
            LFS_TRY(add_as_header(name, value, &request));
    }
    return upload;
}

}  // namespace lumeofs::s3
