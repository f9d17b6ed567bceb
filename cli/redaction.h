// SPDX-License-Identifier: Apache-2.0
// Redactor: removes secrets from text that leaves the site.
//
// It recognizes keys, PEM private keys and bearer tokens by their form, also if they are cut short.
// It finds the secrets that it has learned without that form too. Pure.
#pragma once

#include <set>
#include <string>
#include <string_view>

namespace lumeofs::cli {

class Redactor {
public:
    static constexpr std::string_view kMark = "[redacted]";

    // `text` is a key file or a PEM file.
    void learn(std::string_view text);
    std::string redact(std::string_view text) const;

private:
    std::set<std::string> secrets_;
};

}  // namespace lumeofs::cli
