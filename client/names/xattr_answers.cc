// SPDX-License-Identifier: Apache-2.0
#include "client/names/xattr_answers.h"

#include <algorithm>

namespace lumeofs::client {
namespace {

// One-to-one, and spreads consecutive numbers evenly over the whole range.
uint64_t scattered_key(uint64_t number) { return number * 0x9e37'79b9'7f4a'7c15; }

}  // namespace

uint64_t XattrAnswers::bytes_of(const Table::value_type& entry) {
    constexpr uint64_t kNodeBytes = sizeof entry + 64;
    const Result<Bytes>& value = entry.second.value;
    return kNodeBytes + entry.first.second.size() + (value ? value->size() : 0);
}

const Result<Bytes>* XattrAnswers::find(const Attr& current, const std::string& question) const {
    const auto found = answers_.find({scattered_key(current.ino.value), question});
    if (found == answers_.end()) return nullptr;
    const Answer& answer = found->second;
    const bool holds = answer.version == current.version && answer.ctime_ns == current.ctime_ns;
    return holds ? &answer.value : nullptr;
}

void XattrAnswers::keep(const Attr& before, const std::string& question, Result<Bytes> answer) {
    const Table::key_type key{scattered_key(before.ino.value), question};
    if (const auto old = answers_.find(key); old != answers_.end()) erase(old);
    Answer kept{before.version, before.ctime_ns, std::move(answer)};
    account_.add(bytes_of(*answers_.emplace(key, std::move(kept)).first));
}

void XattrAnswers::erase(Table::iterator entry) {
    account_.remove(bytes_of(*entry));
    answers_.erase(entry);
}

// Victims are unrelated to the order of use, so a scan larger than the cache still gets hits.
void XattrAnswers::evict(uint64_t bytes) {
    const uint64_t goal = account_.bytes() - std::min(bytes, account_.bytes());
    while (account_.bytes() > goal) {
        const auto victim = answers_.lower_bound({scattered_key(scattered_key(++evictions_)), {}});
        erase(victim == answers_.end() ? answers_.begin() : victim);
    }
}

}  // namespace lumeofs::client
