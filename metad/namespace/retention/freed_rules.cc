// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/retention/freed_rules.h"

#include <array>

namespace lumeofs::metad {
namespace {

using RuleNumbers = std::array<uint64_t, 6>;

Bytes encode_rule(const RuleRow& rule) {
    const RuleNumbers numbers = {rule.bytes.soft,
                                 rule.bytes.hard,
                                 rule.inodes.soft,
                                 rule.inodes.hard,
                                 static_cast<uint64_t>(rule.trash.value_or(-1)),
                                 static_cast<uint64_t>(rule.grace.value_or(-1))};
    Bytes value(sizeof numbers);
    for (size_t i = 0; i < numbers.size(); ++i) put_le(&value[i * sizeof(uint64_t)], numbers[i]);
    const std::string policy = rule.policy ? rule.policy->text() : "";
    value.insert(value.end(), policy.begin(), policy.end());
    return value;
}

RuleRow decode_rule(InodeId ino, View value) {
    RuleRow rule{ino};
    if (value.size() < sizeof(RuleNumbers)) return rule;
    const auto number = [value](size_t i) {
        return get_le<uint64_t>(&value[i * sizeof(uint64_t)]);
    };
    const auto time = [&number](size_t i) {
        return number(i) == UINT64_MAX ? std::nullopt
                                       : std::optional(static_cast<Nanos>(number(i)));
    };
    rule.bytes = {number(0), number(1)};
    rule.inodes = {number(2), number(3)};
    rule.trash = time(4);
    rule.grace = time(5);
    if (const auto policy = parse_policy(as_text(value).substr(sizeof(RuleNumbers))))
        rule.policy = *policy;
    return rule;
}

}  // namespace

void remove_rule(Tables& t, InodeId ino) {
    if (t.format().has(Feature::whole_rollbacks))
        t.history.keep_rule(ino, encode_rule(t.rules.load(ino)));
    t.rules.save({ino});
}

RuleRow last_rule(Tables& t, InodeId ino, uint64_t snapshot) {
    if (t.inodes.load_any(ino)) return t.rules.load(ino);
    return decode_rule(ino, Moment(t, snapshot).xattr(ino, "").value_or(Bytes()));
}

}  // namespace lumeofs::metad
