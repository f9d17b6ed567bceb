// SPDX-License-Identifier: Apache-2.0
// Conditional changes, labels and sorted reads (N19).
#include <set>

#include "common/base/inode_flags.h"
#include "common/base/prng.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

struct Entries : Trees {
    Entries() {
        wire::ApplyDirectiveT rise;
        rise.kind = wire::DirectiveKind::format;
        rise.amount = 3;
        REQUIRE(command(rise).errc == 0);
    }
    ~Entries() { check(); }

    static wire::ChangeEntryT put(uint64_t parent,
                                  const std::string& name,
                                  const std::string& text) {
        wire::ChangeEntryT op;
        op.parent = parent;
        op.name = name;
        op.mode = S_IFREG | 0600;
        op.label = op.data = Bytes(text.begin(), text.end());
        return op;
    }
    std::unique_ptr<wire::InodeVersion> version(uint64_t ino) {
        return std::make_unique<wire::InodeVersion>(ino, attr(ino).version);
    }
    wire::MetaReplyT walk(const std::string& path) {
        wire::FindPathT op;
        op.dir = kRoot;
        op.path = path;
        op.wants_data = true;
        return query(op);
    }
    wire::EntryDetailsT details(const std::string& path) {
        return *walk(path).entries.back()->details;
    }
    std::vector<std::string> sorted(uint64_t view, wire::ReadSortedT op) {
        std::vector<std::string> keys;
        for (;; op.from = keys.back() + '\0') {
            const wire::MetaReplyT page = ask(view, op);
            for (const auto& entry : page.entries)
                keys.push_back(entry->name + (S_ISDIR(entry->attr->mode) ? "/" : ""));
            if (page.at_end) return keys;
            REQUIRE(page.entries.size() == op.limit);
        }
    }
};

}  // namespace

TEST_CASE("entries: each action needs the expected version and an unchanged guard") {
    using Action = wire::EntryAction;
    for (const Action action : {Action::create, Action::link, Action::rename, Action::unlink}) {
        Entries fs;
        const uint64_t old = fs.file(kRoot, "f"), other = fs.file(kRoot, "other");
        wire::MakeT unnamed;
        unnamed.parent = kRoot;
        unnamed.mode = S_IFREG | 0644;
        unnamed.nameless = true;
        wire::ChangeEntryT op = Entries::put(kRoot, "f", "new");
        op.action = action;
        op.source = Machine::made(fs.mutate(unnamed));
        op.from_parent = kRoot;
        op.from_name = "other";
        op.expected = fs.version(0);
        CHECK_ERRC(fs.mutate(op), again);
        op.expected = fs.version(old);
        fs.write_inline(old, 0, "x");
        CHECK_ERRC(fs.mutate(op), again);
        op.expected = fs.version(old);
        op.guard = fs.version(other);
        fs.write_inline(other, 0, "x");
        CHECK_ERRC(fs.mutate(op), again);
        op.guard = fs.version(other);
        CHECK_ERRC(fs.mutate(op), ok);
        CHECK_ERRC(fs.mutate(op), again);
        CHECK(fs.attr(old).nlink == 0);
        CHECK(fs.names(kRoot).front() == (action == Action::unlink ? "other" : "f"));
        if (action != Action::unlink) CHECK(fs.details("f").is_label_current);
    }
}

TEST_CASE("entries: a write outdates the label, and a snapshot keeps a replaced file") {
    Entries fs;
    const uint64_t dir = fs.dir(kRoot, "d");
    fs.mutate(Entries::put(dir, "f", "one"));
    const std::string before = fs.shown(wire::kLiveView, dir, false);
    const uint64_t snapshot = fs.take(dir, "s").changes;
    const uint64_t file = Machine::made(fs.mutate(Entries::put(dir, "f", "two")));
    CHECK(fs.shown(snapshot, dir, false) == before);
    CHECK(std::string(as_text(fs.details("d/f").data)) == "two");
    fs.rename(dir, "f", dir, "g");
    CHECK(fs.details("d/g").is_label_current);
    fs.write_inline(file, 0, "T");  // the size and the mtime stay
    CHECK_FALSE(fs.details("d/g").is_label_current);
}

TEST_CASE("entries: quotas, permissions and limits apply") {
    Entries fs;
    const uint64_t dir = fs.dir(kRoot, "d");
    REQUIRE(fs.set(dir, kQuotaBytesName, "10").errc == 0);
    CHECK_ERRC(fs.mutate(Entries::put(dir, "f", "12345678")), ok);
    CHECK_ERRC(fs.mutate(Entries::put(dir, "g", "123")), dquot);
    CHECK_ERRC(fs.mutate(Entries::put(dir, "f", "1234567890")), ok);
    CHECK_ERRC(fs.mutate(Entries::put(dir, "f", "12345678901")), dquot);
    CHECK_ERRC(fs.mutate(Entries::put(kRoot, "d", "")), isdir);
    CHECK_ERRC(fs.mutate(Entries::put(dir, "..", "")), inval);
    CHECK_ERRC(fs.mutate(Entries::put(kRoot, "big", std::string(kInlineMax + 1, 'x'))), toobig);
    fs.make(dir, "up", S_IFLNK | 0777, "..");
    CHECK(fs.walk("d/up/d").entries.size() == 2);
    CHECK(fs.walk("d/../d").entries.size() == 1);
    fs.make(kRoot, "private", S_IFDIR | 0700);
    fs.caller.check = true;
    fs.caller.uid = fs.caller.gid = 7;
    CHECK_ERRC(fs.mutate(Entries::put(dir, "f", "")), acces);
    CHECK_ERRC(fs.walk("private/f"), acces);
    CHECK((fs.details("d/f").label.empty() && fs.details("d/f").data.empty()));
}

TEST_CASE("entries: sorted reads have the order of paths from any start, also in a snapshot") {
    Prng random(69);
    const auto word = [&random](uint64_t most, std::string_view letters) {
        std::string text(random.between(0, most), 'a');
        for (char& one : text) one = letters[random.below(letters.size())];
        return text;
    };
    Entries fs;
    wire::ReadSortedT op;
    op.dir = fs.dir(kRoot, "d");
    std::set<std::string> all;
    for (int i = 0; i < 150; ++i) {
        const std::string name = word(4, "-.0\xff");
        const bool is_dir = random.chance(2, 3);
        if (fs.make(op.dir, name, is_dir ? S_IFDIR : S_IFREG).errc == 0)
            all.insert(is_dir ? name + "/" : name);
    }
    uint64_t view = wire::kLiveView;
    for (int round = 0; round < 400; ++round) {
        if (round == 300) {
            view = fs.take(op.dir, "s").changes;
            for (const std::string& name : all) fs.unlink(op.dir, name);  // the files
        }
        op.prefix = word(2, "-.0\xff");
        op.from = word(4, "-./0\xff");
        op.limit = static_cast<uint32_t>(random.between(1, 9));
        std::vector<std::string> expected;
        for (const std::string& key : all) {
            if (key >= op.from && key.starts_with(op.prefix)) expected.push_back(key);
        }
        REQUIRE_MESSAGE(fs.sorted(view, op) == expected, "round ", round);
    }
}

}  // namespace lumeofs::metad
