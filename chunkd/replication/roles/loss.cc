// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/loss.h"

#include <algorithm>

#include "chunkd/replication/roles/primaryship.h"
#include "common/base/log.h"

namespace lumeofs::replication {
namespace {

// No whole copy is known: whoever is gone may have the last one. If all members are here and none
// has one, programs wait so long for a node that was taken out.
constexpr Nanos kLastCopyPatience = 30 * kSecond;
constexpr Nanos kAskAgain = kSecond;
constexpr Nanos kLossIsSure = 3 * kSecond;

bool lacks_disk(const OtherCopy& member) {
    return !member.gathered && member.last_error == Errc::not_found;
}

}  // namespace

Nanos Loss::patience() const {
    const bool may_have_the_last =
        !copy_.whole() && !host_.is_new(copy_.chunk()) && found_.goes_on != copy_.config().epoch;
    return may_have_the_last ? kLastCopyPatience : kDownPatience;
}

// The end of the newest copy of those whose disks have lost something.
WriteName Loss::what_is_left() const {
    WriteName left = copy_.doubtful() ? copy_.applied() : WriteName{};
    for (const OtherCopy& one : lead_.others()) {
        if (one.facts.doubtful) left = std::max(left, one.acked);
    }
    return left;
}

bool Loss::awaits_disk() const {
    return copy_.may_be_on_missing_disk() || std::ranges::any_of(lead_.others(), lacks_disk);
}

// No member can tell whether writes were acknowledged that no commit names yet.
bool Loss::are_all_absent() const {
    return copy_.may_be_on_missing_disk() && found_.goes_on != copy_.config().epoch &&
           std::ranges::none_of(lead_.others(), &OtherCopy::gathered);
}

bool Loss::nothing_committed() {
    return host_.is_new(copy_.chunk()) ||
           (confirmation_.reached().sequence == 0 && may_go_on(what_is_left()));
}

// Metad has agreed, for this epoch. A new chunk costs no question.
bool Loss::may_go_on(const WriteName& left) {
    if (host_.is_new(copy_.chunk())) return true;
    if (left < confirmation_.reached() || are_all_absent()) return false;
    if (found_.goes_on == copy_.config().epoch) return true;
    const Nanos now = host_.loop().now();
    if (asked_at_ == 0 || now - asked_at_ >= kAskAgain) {
        asked_at_ = now;
        host_.outbox().ask_to_go_on(copy_.chunk(), copy_.config().epoch, left, {});
    }
    host_.wake(copy_.chunk());
    return false;
}

bool Loss::go_on_from_what_is_left() {
    const WriteName left = what_is_left();
    if (!may_go_on(left)) {
        if (left < confirmation_.reached() || are_all_absent()) note();
        return false;
    }
    const std::vector<OtherCopy>& others = lead_.others();
    const bool other_is_newer =
        std::any_of(others.begin(), others.end(), [this](const OtherCopy& one) {
            return one.facts.doubtful && (!copy_.doubtful() || one.acked > copy_.applied());
        });
    if (other_is_newer) {
        copy_.trouble.unless_known(Errc::not_found);
        host_.wake(copy_.chunk());
        return false;
    }
    if (copy_.doubtful()) {
        LFS_LOG(error,
                "chunk {}: the disks of all members have lost a part of what they held; the "
                "newest copy counts, and the last writes may be missing in it",
                copy_.chunk().value);
    }
    const Status status = copy_.has() ? copy_.count_as_whole() : copy_.create(true);
    if (!status.is_ok()) {
        copy_.trouble.why = status.code();
        host_.wake(copy_.chunk());
    }
    return status.is_ok();
}

// ------------------------------------------------------------------------------------------ lost

// A member that is away may have what all others lack. Programs wait for it, and people
// hear whom they wait for.
void Loss::look() {
    if (lost_ || copy_.whole() || host_.is_new(copy_.chunk()) || !confirmation_.has_heard_metad() ||
        (what_is_left() >= confirmation_.reached() && !are_all_absent())) {
        return;
    }
    const Nanos now = host_.loop().now();
    const std::vector<OtherCopy>& others = lead_.others();
    const bool hope = std::any_of(others.begin(), others.end(), [&](const OtherCopy& one) {
        return one.gathered ? one.has_data(confirmation_.reached())
                            : !lacks_disk(one) && !one.gone_for(kDownPatience, now);
    });
    if (!hope) note();
}

void Loss::note() {
    if (found_.since == 0) found_.since = host_.loop().now();
    lost_ = true;
    // Metad must not take the end of the check for good news (I42).
    if (found_.told == Lack::none) host_.note_lack(copy_.chunk(), found_.told = Lack::suspected);
    lead_.end_checks(Status());  // that nobody has a copy is what there was to find
}

void Loss::tick(Nanos now) {
    if (!lost_ && found_.told == Lack::suspected && copy_.whole())
        host_.note_lack(copy_.chunk(), found_.told = Lack::none);
    if (!lost_ || now - found_.looked_at < kAskAgain) return;
    found_.looked_at = now;
    const std::vector<OtherCopy>& others = lead_.others();
    const bool somebody_away =
        std::any_of(others.begin(), others.end(), [now](const OtherCopy& one) {
            return !one.gathered && one.gone_for(kDownPatience, now);
        });
    const bool all_here = lead_.recovery().all_gathered();
    const bool disk_away = awaits_disk();
    if (disk_away) found_.disk_awaited_at = now;
    if (somebody_away || disk_away) {
        found_.agreed_since = 0;
    } else if (all_here && found_.agreed_since == 0) {
        found_.agreed_since = now;
    }
    if (is_given_up()) lead_.requests().run_waiting();
    host_.outbox().ask_config(copy_.chunk());
    ask_joiner();
    report(now);
}

// People hear of it a little later: a file that is being deleted looks like this,
// too, and metad says so.
void Loss::report(Nanos now) {
    if (now - found_.since < kLossIsSure) return;
    // A member whose disk has arrived needs a moment to register again and take over.
    const bool waits = found_.disk_awaited_at != 0 && now - found_.disk_awaited_at < kLossIsSure;
    const Lack lack = waits ? Lack::disk_missing : Lack::lost;
    if (std::exchange(found_.told, lack) == lack) return;
    host_.note_lack(copy_.chunk(), lack);
    if (waits) {
        LFS_LOG(warn,
                "chunk {}: no mounted disk has a complete replica: programs wait until the missing "
                "disks are mounted, or given up with `lumeofs disk remove`",
                copy_.chunk().value);
        return;
    }
    LFS_LOG(error,
            "chunk {}: none of its members that are here has all that was written: {} until a node "
            "comes back with its disk",
            copy_.chunk().value,
            lead_.recovery().all_gathered() ? "it answers with an error" : "programs wait");
}

void Loss::forget() {
    lost_ = false;
    if (found_.told != Lack::none) host_.note_lack(copy_.chunk(), Lack::none);
    found_ = {};
}

// Programs wait for a while after the last member has answered: a node that is only
// being started may have it.
bool Loss::is_given_up() const {
    return lost_ && found_.agreed_since != 0 &&
           host_.loop().now() - found_.agreed_since >= kLastCopyPatience;
}

// A node that was taken out before the others lost the chunk may have all of it. Metad makes such
// nodes joiners, one after the other (housekeeper.cc). Nothing is done to their copies; the one
// that is whole leads. A member that is away may have more than that: writes that were acknowledged
// since, and that no commit names yet.
void Loss::ask_joiner() {
    const bool somebody_away = !lead_.recovery().all_gathered() || awaits_disk();
    const bool awaited = somebody_away && host_.loop().now() - found_.since < kLastCopyPatience;
    const NodeId joiner = copy_.config().joiner;
    if (!joiner || awaited || are_all_absent()) return;
    auto answered = [this, joiner](const Result<wire::GatheredChunkT>& answer) {
        if (!lost_ || !answer.is_ok()) return;
        const WriteName end = from_wire(answer->applied.get());
        if (answer->errc != 0 || !answer->has || end < confirmation_.reached()) return;
        if (!answer->complete && !answer->doubtful) return;  // never filled
        host_.outbox().ask_to_go_on(copy_.chunk(), copy_.config().epoch, end, joiner);
    };
    host_.outbox().gather(
        joiner, copy_.chunk(), copy_.config(), lead_.guarded(std::move(answered)));
}

}  // namespace lumeofs::replication
