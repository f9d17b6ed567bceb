// SPDX-License-Identifier: Apache-2.0
// Borrower: fills a private directory below an inode limit that is high enough for loans, and
// empties it again. A slow one holds a loan while a quick one on another client needs it (I22).
#include "metad/namespace/state_machine.h"
#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

constexpr uint64_t kBorrowedLimit = 76;
constexpr Owner kBorrowingGroup{Owner::Kind::group, 7'100};
constexpr uint32_t kBorrowingUser = 7'101;

class Borrower : public Keeper {
public:
    Borrower(Cluster& cluster, size_t client, Prng random, Kept& kept, bool of_group)
        : Keeper(cluster, client, random, kept, "borrower"), of_group_(of_group) {}

private:
    using Attr = client::Attr;
    static client::Caller member() { return {.uid = kBorrowingUser, .gid = kBorrowingGroup.id}; }

    void round() override {
        if (!top_) return set_up();
        const auto found = [this](const Result<Attr>& old) { old ? empty(old->ino) : start(); };
        vfs_.lookup({}, top_, home_, then("lookup", found, Errc::noent));
    }

    void set_up() {
        share_directory("lent", [this](InodeId dir) {
            const Task ready = [=, this] {
                kept_.loans.account = of_group_ ? kBorrowingGroup.account() : dir;
                top_ = dir;
                begin();
            };
            if (kept_.loans.account) return ready();
            const std::string owner = of_group_ ? fmt::format("group.{}.", kBorrowingGroup.id) : "";
            set_rule(of_group_ ? kRootInode : dir,
                     "lumeofs.quota." + owner + "inodes",
                     std::to_string(kBorrowedLimit),
                     ready);
        });
    }

    void start() {
        const auto made = [this](const Result<Attr>& dir) {
            if (!dir) return finish_round();
            made_ = dir->ino;
            const bool is_quick = random_.chance(1, 3);
            fill(dir->ino, is_quick ? kBorrowedLimit : 12, is_quick ? kMillisecond : 2 * kSecond);
        };
        vfs_.mkdir({}, top_, home_, 0777, then("mkdir", made, Errc::dquot));
    }

    void fill(InodeId dir, uint64_t left, Nanos pause) {
        const auto made = [=, this](const Result<Attr>& link) {
            if (!link || left == 0 || finishing_) return finish_round();
            soon(pause, [=, this] { fill(dir, left - 1, pause); });
        };
        vfs_.symlink(
            member(), dir, std::to_string(left), "target", then("symlink", made, Errc::dquot));
    }

    void finish_round() {
        soon(4 * kSecond, [this] { begin(); });
    }

    // The rmdir of a crashed predecessor may arrive at any time.
    template <typename Checked>
    auto unless_inherited(InodeId dir, Checked checked) {
        return [=, this](const auto& result) {
            const bool is_gone = result.code() == Errc::noent || result.code() == Errc::stale;
            is_gone&& dir != made_ ? finish_round() : checked(result);
        };
    }

    void empty(InodeId dir) {
        const auto listed = [=, this](const Result<client::DirPage>& page) {
            std::vector<std::string> names;
            for (const client::DirEntry& entry : page->entries) {
                if (!entry.name.starts_with('.')) names.push_back(entry.name);
            }
            if (!names.empty()) return remove(dir, names);
            // The last creation of a crashed client may arrive after the listing.
            const auto removed = [this](const Status&) { finish_round(); };
            vfs_.rmdir(
                {}, top_, home_, unless_inherited(dir, then("rmdir", removed, Errc::notempty)));
        };
        list(dir, unless_inherited(dir, then("list", listed)));
    }

    void remove(InodeId dir, std::vector<std::string> names) {
        if (names.empty()) return empty(dir);
        const std::string name = names.back();
        names.pop_back();
        const auto removed = [=, this](const Status&) {
            soon(kMillisecond, [=, this] { remove(dir, names); });
        };
        vfs_.unlink({}, dir, name, then("unlink", removed, Errc::noent));
    }

    const bool of_group_;
    const std::string home_ = std::to_string(client_);
    InodeId top_, made_;
};

}  // namespace

std::unique_ptr<Program> make_borrower(
    Cluster& cluster, size_t client, Prng random, Kept& kept, bool of_group) {
    return std::make_unique<Borrower>(cluster, client, random, kept, of_group);
}

void watch_loans(Cluster& cluster, Kept::Loans& loans) {
    metad::MetadServer* leader = loans.account ? cluster.leader() : nullptr;
    if (leader == nullptr) return;
    metad::StateMachine& state = leader->state();
    // No quota refuses a recovered copy, and it keeps its group.
    if (Owner::is_account(loans.account) &&
        state.resolve(kRootInode, fmt::format("lost+found-{}", kBorrowingUser)))
        return;
    loans.was_forfeited |= state.saw_forfeited_loan();
    const uint64_t used = state.sums_below(loans.account).inodes();
    if (used > kBorrowedLimit + (loans.was_forfeited ? kBorrowedLimit / 2 : 0))
        cluster.fail(
            fmt::format("I22: loans have let {} inodes pass a limit of {}", used, kBorrowedLimit));
}

}  // namespace lumeofs::sim
