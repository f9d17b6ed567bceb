// SPDX-License-Identifier: Apache-2.0
#include "cli/redaction.h"

#include <algorithm>
#include <vector>

#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

constexpr std::string_view kTokenCharacters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.+/=~";
constexpr size_t kSecretCharactersMin = 16;  // shorter ones would match ordinary text

using TextParts = std::vector<std::string_view>;

TextParts tokens_after(std::string_view text, std::string_view prefix) {
    TextParts found;
    for (size_t at = 0; (at = text.find(prefix, at)) != std::string_view::npos;) {
        at += prefix.size();
        found.push_back(text.substr(at, text.find_first_not_of(kTokenCharacters, at) - at));
        at += found.back().size();
    }
    return found;
}

// A block without an end reaches to the end of the text, and one without a start begins there.
TextParts private_key_bodies(std::string_view text) {
    constexpr std::string_view kLabelEnd = "PRIVATE KEY-----",
                               kLongestStart = "-----END ENCRYPTED ";
    TextParts found;
    size_t body = 0;
    bool is_open = false;
    for (size_t at = 0; (at = text.find(kLabelEnd, at)) != std::string_view::npos;) {
        const size_t label = text.rfind("-----", at);
        const bool is_end = label >= body && label < at && at - label <= kLongestStart.size() &&
                            text.substr(label).starts_with("-----END ");
        if (is_open || is_end) found.push_back(text.substr(body, (is_end ? label : at) - body));
        is_open = !is_end;
        body = at += kLabelEnd.size();
    }
    if (is_open) found.push_back(text.substr(body));
    return found;
}

}  // namespace

void Redactor::learn(std::string_view text) {
    const auto keep = [this](std::string_view secret) {
        if (secret.size() >= kSecretCharactersMin) secrets_.emplace(secret);
    };
    for (std::string_view token : tokens_after(text, "lfs1.")) {
        // ROLE.ID.GENERATION.CLUSTER.SECRET.CHECK
        for (int i = 0; i < 4; ++i) token.remove_prefix(token.find('.') + 1);
        keep(token.substr(0, token.find('.')));
    }
    for (const std::string_view body : private_key_bodies(text))
        std::ranges::for_each(content_lines(body), keep);
}

std::string Redactor::redact(std::string_view text) const {
    TextParts parts = private_key_bodies(text);
    for (const char* prefix : {"lfs1.", "Bearer ", "bearer "})
        std::ranges::copy(tokens_after(text, prefix), std::back_inserter(parts));
    for (const std::string& secret : secrets_) {
        for (size_t at = 0; (at = text.find(secret, at)) != std::string_view::npos; ++at)
            parts.push_back(text.substr(at, secret.size()));
    }
    std::erase(parts, "");
    std::ranges::sort(parts, {}, [](std::string_view part) { return part.data(); });
    std::string out;
    size_t done = 0;
    for (const std::string_view part : parts) {
        const auto at = static_cast<size_t>(part.data() - text.data());
        if (at >= done) out.append(text.substr(done, at - done)).append(kMark);
        done = std::max(done, at + part.size());
    }
    return out.append(text.substr(done));
}

}  // namespace lumeofs::cli
