// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/swapper.h"

#include <sys/stat.h>

#include "client/mount.h"

namespace lumeofs::sim {

constexpr const char* kSwappedName = "swapped";

void Swapper::round() {
    const auto looked = [this, replaced = book_.replaced](const Result<client::Attr>& attr) {
        if (attr && replaced.contains(attr->ino.value)) return fail("a replaced file is shown");
        read();
    };
    vfs_.lookup({}, kRootInode, kSwappedName, then("lookup", looked, Errc::noent));
}

void Swapper::read() {
    const uint64_t least = book_.won.empty() ? 0 : *book_.won.rbegin();
    const auto found = [=, this](const client::MetaAnswer& answer) {
        if (answer.status.code() == Errc::no_session) return soon(kSecond, [this] { begin(); });
        if (!answer.status.is_ok()) return fail(answer.status.to_string());
        wire::InodeVersion expected;
        uint64_t value = 0;
        for (const auto& entry : answer.reply.entries) {
            const std::string text(as_text(entry->details->data));
            if (entry->details->label != entry->details->data || !entry->details->is_label_current)
                cluster_.fail("N19: the label does not describe the contents");
            if (book_.refused.contains(text)) cluster_.fail("N19: a refused change has happened");
            book_.seen.insert(text);
            expected = {entry->ino, entry->attr->version};
            value = std::strtoull(text.c_str(), nullptr, 10);
        }
        if (value < least) cluster_.fail("N19: an acknowledged change was lost");
        soon(kSecond, [=, this] { replace(expected, value + 1); });
    };
    wire::FindPathT op;
    op.dir = kRootInode.value;
    op.path = kSwappedName;
    op.wants_data = true;
    doing = "finding the counter";
    vfs_.parts().meta().query({}, op, found);
}

void Swapper::replace(const wire::InodeVersion& expected, uint64_t value) {
    const std::string text = fmt::format("{} {}", value, random_.next());
    wire::ChangeEntryT op;
    op.parent = kRootInode.value;
    op.name = kSwappedName;
    op.expected = std::make_unique<wire::InodeVersion>(expected);
    op.mode = S_IFREG | 0644;
    op.label = op.data = Bytes(text.begin(), text.end());
    op.bypasses_trash = true;
    const auto changed = [=, this](const Result<client::Attr>& attr) {
        if (attr) {
            book_.replaced.insert(expected.ino());
            if (!book_.won.insert(value).second) cluster_.fail("N19: two changes have won");
        } else {
            book_.refused.insert(text);
            if (book_.seen.contains(text)) cluster_.fail("N19: a refused change has happened");
        }
        soon(kSecond, [this] { begin(); });
    };
    const auto answered = then("replacing the counter", changed, Errc::again);
    vfs_.parts().names.change_entry({}, std::move(op), [=, this](const Result<client::Attr>& attr) {
        attr.code() == Errc::nosys ? void(doing = nullptr) : answered(attr);  // format 2
    });
}

}  // namespace lumeofs::sim
