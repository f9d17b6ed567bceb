// SPDX-License-Identifier: Apache-2.0
// The Claimer of commit_book.h. All clients create and remove the same few names, and never sync.
//
// The successful creations and removals of a name must alternate. Each answer shows whether the
// name existed, which the counts of both must allow. A mount with sole_writer only looks.
#include <sys/stat.h>

#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Claimer : public Keeper {
public:
    Claimer(Cluster& cluster,
            size_t client,
            Prng random,
            Kept& kept,
            const Shared& shared,
            client::Deferred mode)
        : Keeper(cluster, client, random, kept, "claimer"),
          shared_(shared),
          competes_(!mode.names || !mode.sole_writer) {}

private:
    static constexpr uint64_t kNamesInUse = 4;
    static bool is_directory(size_t claim) { return claim % 4 == 0; }

    bool has_more_to_do() const override { return verified_ < claims_.size() && link_source_; }

    void round() override {
        if (!link_source_) return set_up();
        if (finishing_) return look(verified_++);
        if (competes_ && random_.chance(1, 10)) claims_.emplace_back();
        const size_t claim =
            claims_.size() - 1 - random_.below(std::min(kNamesInUse, claims_.size()));
        if (!competes_ || random_.chance(1, 8)) return look(claim);
        random_.chance(1, 2) ? create(claim) : remove(claim);
    }

    void set_up() {
        share_directory("claims", [this](InodeId dir) {
            dir_ = dir;
            const auto made = [this](const Result<client::Attr>& file) {
                link_source_ = file->ino;
                begin();
            };
            vfs_.mknod(
                {.check = true}, kRootInode, unique_name(), S_IFREG | 0644, 0, then("mknod", made));
        });
    }

    std::string unique_name() { return fmt::format("claim{}", random_.next()); }

    // Bursts with long pauses would let a mount get the directory's lease.
    void rest() {
        const bool pauses = !finishing_ && (!competes_ || random_.chance(1, 10));
        soon(pauses ? 6 * kSecond : 2 * kMillisecond, [this] { begin(); });
    }

    // `before`: the counts when the call began. The call itself is not counted.
    void judge(size_t claim, const CommitBook::Claim& before, bool existed) {
        const CommitBook::Claim& now = claims_[claim];
        const uint64_t created = existed ? now.creations.possible : before.creations.succeeded;
        const uint64_t removed = existed ? before.removals.succeeded : now.removals.possible;
        if (existed == (created > removed)) return;
        cluster_.fail(fmt::format("{}: {} finds name {} {} after {} creations and {} removals",
                                  name_,
                                  doing,
                                  claim,
                                  existed ? "present" : "absent",
                                  created,
                                  removed));
    }

    void look(size_t claim) {
        const auto found = [=, this, before = claims_[claim]](const auto& attr) {
            judge(claim, before, attr.is_ok());
            rest();
        };
        vfs_.lookup({}, dir_, std::to_string(claim), then("lookup", found, Errc::noent));
    }

    // Counts a call that begins, and returns its callback.
    auto attempt(const char* what, size_t claim, bool creates) {
        CommitBook::Claim& all = claims_[claim];
        CommitBook::Calls& calls = creates ? all.creations : all.removals;
        ++calls.possible;
        const auto answered = [=, this, &all, &calls, before = all](const auto& result) {
            --calls.possible;
            judge(claim, before, result.is_ok() != creates);
            if (!result.is_ok()) return rest();
            ++calls.possible;
            ++calls.succeeded;
            if (all.creations.succeeded > all.removals.possible + 1 ||
                all.removals.succeeded > all.creations.possible)
                cluster_.fail(
                    fmt::format("{}: {} of name {} is a second winner", name_, what, claim));
            if (shared_.disturb_client && random_.chance(1, 40)) shared_.disturb_client(client_);
            rest();
        };
        return then(what, answered, creates ? Errc::exist : Errc::noent);
    }

    void create(size_t claim) {
        const std::string name = std::to_string(claim);
        if (is_directory(claim))
            return vfs_.mkdir({}, dir_, name, 0755, attempt("mkdir", claim, true));
        if (random_.chance(1, 3))
            return vfs_.link({}, link_source_, dir_, name, attempt("link", claim, true));
        const auto opened = [this,
                             done = attempt("create", claim, true)](Result<client::Opened> file) {
            if (file) close(file->handle);
            done(file);
        };
        vfs_.create({}, dir_, name, 0644, kReadWrite | client::OpenMode::kExclusive, opened);
    }

    void remove(size_t claim) {
        const std::string name = std::to_string(claim);
        if (random_.chance(1, 3))
            return vfs_.rename(
                {}, dir_, name, dir_, unique_name(), 0, attempt("rename", claim, false));
        is_directory(claim) ? vfs_.rmdir({}, dir_, name, attempt("rmdir", claim, false))
                            : vfs_.unlink({}, dir_, name, attempt("unlink", claim, false));
    }

    const Shared& shared_;
    const bool competes_;
    std::deque<CommitBook::Claim>& claims_ = kept_.commits.claims;
    InodeId dir_, link_source_;
    size_t verified_ = 0;
};

}  // namespace

std::unique_ptr<Program> make_claimer(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      Kept& kept,
                                      const Shared& shared,
                                      client::Deferred mode) {
    return std::make_unique<Claimer>(cluster, client, random, kept, shared, mode);
}

}  // namespace lumeofs::sim
