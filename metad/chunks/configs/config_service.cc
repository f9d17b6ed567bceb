// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/config_service.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/wire/write_name.h"
#include "metad/chunks/configs/member_room.h"
#include "metad/chunks/configs/unreachable_primary.h"
#include "metad/chunks/state/cluster_space.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kReportPatience = kSecond;  // a primary that is well meanwhile is tried again
constexpr Nanos kReportWait = 8 * kSecond;  // by then the client has asked again
constexpr size_t kAwaitedMax = 64;

constexpr size_t kCondemnedAtOnce = 400;
constexpr uint32_t kAbsentAtOnce = 1'000;
constexpr size_t kWrittenOffAtOnce = 200;
constexpr Nanos kSurplusKept = 60 * kSecond;

bool contains(const std::vector<NodeId>& nodes, NodeId node) {
    return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

bool is_of_connection(uint16_t errc) {
    const Errc why = static_cast<Errc>(errc);
    return why == Errc::disconnected || why == Errc::timeout;
}

bool is_granted(const std::vector<wire::ChunkGrantT>& grants, uint64_t chunk, Epoch epoch) {
    return std::any_of(grants.begin(), grants.end(), [&](const wire::ChunkGrantT& grant) {
        return grant.chunk == chunk && grant.epoch == epoch.value;
    });
}

// Besides the primary, a node that copies a frozen chunk may ask for another primary.
bool may_report(const ChunkRow& row, uint64_t node, const wire::MemberFailureT& failure) {
    const uint64_t primary = row.members[0].value;
    return node == primary ||
           (row.state == static_cast<uint8_t>(wire::ChunkState::sealed) && !row.joiner &&
            !failure.left && static_cast<Errc>(failure.errc) == Errc::gap &&
            failure.failed == std::vector{primary});
}

// No commit names more than what is left of the chunk: that counts from now on.
wire::ConfigChangeT goes_on(const ChunkRow& row, const wire::MemberFailureT& failure) {
    wire::ConfigChangeT change = change_of(row);
    change.left = std::make_unique<wire::WriteName>(*failure.left);
    if (row.joiner && row.joiner.value == failure.holder) {
        change.members.insert(change.members.begin(), std::exchange(change.joiner, 0));
        LFS_LOG(warn,
                "chunk {}: its members have lost what was written; node {} has it, and leads",
                failure.chunk,
                failure.holder);
    }
    return change;
}

}  // namespace

wire::ConfigChangeT change_of(const ChunkRow& row) {
    wire::ConfigChangeT change;
    change.chunk = row.id.value;
    change.epoch = row.epoch.value;
    for (NodeId member : row.members) change.members.push_back(member.value);
    change.joiner = row.joiner.value;
    change.state = static_cast<wire::ChunkState>(row.state);
    return change;
}

void ConfigService::read_absent(LiveNode* node) {
    if (node->absent_known || node->unheard_removals() >= kAbsentAtOnce) return;
    auto copies = leader_.state.absent_chunks(node->node, node->absent_to, kAbsentAtOnce);
    // A node may not know yet of a removal whose replica an earlier leader has written off.
    const ChunkId last = copies.size() < kAbsentAtOnce ? ChunkId{INT64_MAX} : copies.back().chunk;
    for (const AbsentCopy& copy :
         leader_.state.written_off_chunks(node->node, node->absent_to, last, kAbsentAtOnce))
        copies.push_back(copy);
    std::ranges::sort(copies, {}, &AbsentCopy::chunk);
    copies.resize(std::min<size_t>(copies.size(), kAbsentAtOnce));
    for (const AbsentCopy& copy : copies) {
        node->removals.try_emplace(copy.chunk, LiveNode::Removal{copy.epoch, node->lease_until});
        node->absent_to = copy.chunk;
    }
    node->absent_known = copies.size() < kAbsentAtOnce;
}

void ConfigService::change(std::vector<wire::ConfigChangeT> changes,
                           Grants done,
                           const std::vector<ChunkRow>& others) {
    std::map<uint64_t, ChunkRow> before;
    for (const auto& change : changes) {
        if (auto row = leader_.state.chunk(ChunkId{change.chunk})) before[change.chunk] = *row;
    }
    for (const auto& [chunk, row] : before) unseen_.emplace(row.id, row.epoch);
    wire::ApplyConfigChangesT command;
    for (auto& change : changes) {
        command.changes.push_back(std::make_unique<wire::ConfigChangeT>(std::move(change)));
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this, before, done, others](Result<wire::MetaReplyT>&& reply) {
        for (const auto& [chunk, row] : before) unseen_.erase(unseen_.find({row.id, row.epoch}));
        if (!reply) return done(reply.status());
        Wait wait = wait_for(others, done);
        for (auto& grant : reply->grants) {
            const ChunkRow& old = before.at(grant->chunk);
            pass_on_loss(old, NodeId{grant->members[0]});
            for (NodeId node : old.members) {
                const auto& members = grant->members;
                if (std::find(members.begin(), members.end(), node.value) != members.end()) {
                    continue;
                }
                LiveNode* live = chunkds_.nodes.find(node);
                if (live) live->removals[old.id] = {Epoch{grant->epoch}, live->lease_until};
                if (live) chunkds_.call_soon(*live);
                wait.removed.emplace_back(node, old.id);
            }
            for (NodeId node : old.absent) wait.removed.emplace_back(node, old.id);
            wait.grants.push_back(std::move(*grant));
        }
        waits_.push_back(std::move(wait));
        tick();
    });
}

// Only the primary knows of a loss, so its successor must check the chunk again (I42).
void ConfigService::pass_on_loss(const ChunkRow& old, NodeId primary) {
    const LiveNode* before = chunkds_.nodes.find(old.members[0]);
    if (!recheck_ || !before || primary == old.members[0]) return;
    if (chunkds_.nodes.may_be_lost(old) || before->suspected_chunks != 0) recheck_(old.id, primary);
}

void ConfigService::tell(const std::vector<ChunkRow>& rows, Grants done) {
    waits_.push_back(wait_for(rows, std::move(done)));
    tick();
}

ConfigService::Wait ConfigService::wait_for(const std::vector<ChunkRow>& rows, Grants done) {
    Wait wait;
    wait.done = std::move(done);
    for (const ChunkRow& row : rows) {
        for (NodeId node : row.absent) wait.removed.emplace_back(node, row.id);
        wait.grants.push_back(StateMachine::to_grant(row));
    }
    return wait;
}

bool ConfigService::in_force(const ChunkRow& row) const {
    // Applied together with others, and whom it removes is not noted yet.
    const auto change = unseen_.lower_bound({row.id, Epoch{}});
    if (change != unseen_.end() && change->first == row.id && change->second < row.epoch) {
        return false;
    }
    return std::none_of(row.absent.begin(), row.absent.end(), [&](NodeId node) {
        return chunkds_.nodes.may_serve_removed(node, row.id);
    });
}

void ConfigService::condemn_deleted(NodeId node,
                                    const std::vector<std::pair<ChunkId, Epoch>>& held) {
    wire::ApplyCondemnT command;
    command.node = node.value;
    for (const auto& [chunk, epoch] : held) {
        if (command.chunks.size() == kCondemnedAtOnce) break;
        if (!leader_.state.was_deleted(chunk)) continue;
        command.chunks.push_back(chunk.value);
        command.epochs.push_back(epoch.value);
    }
    if (command.chunks.empty()) return;
    LFS_LOG(info, "node {} has copies of {} deleted chunks", node.value, command.chunks.size());
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [](const Result<wire::MetaReplyT>&) {});  // else reported again
}

// A late one is of an earlier removal, after which it was a member again: it says nothing of this
// one.
void ConfigService::acknowledged(NodeId id, const std::vector<uint64_t>& removals) {
    LiveNode* node = chunkds_.nodes.find(id);
    if (!node || removals.empty()) return;
    for (size_t i = 0; i + 1 < removals.size(); i += 2) {
        auto it = node->removals.find(ChunkId{removals[i]});
        if (it == node->removals.end()) continue;
        const bool late = it->second.epoch.value > removals[i + 1];
        if (late) continue;
        write_off_when_surplus(it->first);
        node->removals.erase(it);
    }
    tick();
}

std::vector<uint64_t> ConfigService::surplus_copies(const ChunkRow& row, size_t members) const {
    std::vector<uint64_t> nodes;
    for (NodeId node : row.absent) {
        const bool removed = leader_.is_removed(node) && !chunkds_.nodes.may_serve(node);
        if (members >= row.wanted && (removed || chunkds_.nodes.knows_removed(node, row.id))) {
            nodes.push_back(node.value);
        }
    }
    return nodes;
}

bool ConfigService::members_have_data(const ChunkRow& row) const {
    return !chunkds_.nodes.may_be_lost(row) && !(awaits_check_ && awaits_check_(row)) &&
           std::ranges::all_of(row.members,
                               [this](NodeId id) { return chunkds_.nodes.usable(id); });
}

void ConfigService::write_off_when_surplus(ChunkId chunk) {
    surplus_.emplace_back(leader_.loop.now(), chunk);
}

void ConfigService::write_off_surplus() {
    if (writing_off_) return;
    const Nanos now = leader_.loop.now();
    std::vector<wire::ConfigChangeT> changes;
    for (size_t left = 2 * kWrittenOffAtOnce; left > 0 && !surplus_.empty(); --left) {
        if (changes.size() == kWrittenOffAtOnce || now - surplus_.front().first < kSurplusKept) {
            break;
        }
        const auto row = leader_.state.chunk(surplus_.front().second);
        surplus_.pop_front();
        if (!row || row->joiner || row->absent.empty()) continue;
        if (!members_have_data(*row)) {
            write_off_when_surplus(row->id);
            continue;
        }
        wire::ConfigChangeT change_to_make = change_of(*row);
        change_to_make.written_off = surplus_copies(*row, row->members.size());
        if (!change_to_make.written_off.empty()) changes.push_back(std::move(change_to_make));
    }
    if (changes.empty()) return;
    writing_off_ = true;
    change(std::move(changes), [this](const auto&) { writing_off_ = false; });
}

void ConfigService::tick() {
    // Answers may come back here: take what is ready out before any of them is given.
    std::vector<Wait> ready;
    for (auto it = waits_.begin(); it != waits_.end();) {
        std::erase_if(it->removed, [this](const auto& removed) {
            return !chunkds_.nodes.may_serve_removed(removed.first, removed.second);
        });
        if (it->removed.empty()) {
            ready.push_back(std::move(*it));
            it = waits_.erase(it);
        } else {
            ++it;
        }
    }
    for (Wait& wait : ready) wait.done(std::move(wait.grants));
    const std::vector<Report> reports = std::move(reports_);
    reports_.clear();
    for (const Report& report : reports) answer_report(report);
    std::erase_if(awaited_, [this](const auto& one) {
        return leader_.loop.now() - one.second > kReportWait;
    });
    write_off_surplus();
}

std::optional<wire::ConfigChangeT> ConfigService::promotion(const ChunkRow& row) const {
    if (chunkds_.nodes.may_serve(row.members[0])) return std::nullopt;
    // One that a new leader has not heard yet goes on, but does not lead.
    std::vector<NodeId> alive, dead;
    for (NodeId member : row.members)
        (chunkds_.nodes.may_serve(member) ? alive : dead).push_back(member);
    std::stable_partition(alive.begin(), alive.end(), [this](NodeId member) {
        return chunkds_.nodes.usable(member);
    });
    if (alive.empty() || !chunkds_.nodes.usable(alive[0])) return std::nullopt;
    const uint32_t least = leader_.state.cluster().min_write_replicas;
    wire::ConfigChangeT change = change_of(row);
    change.members.clear();
    for (NodeId member : alive) change.members.push_back(member.value);
    // Below min_write_replicas nobody is dropped: writes wait for the dead one or for a new member.
    for (NodeId member : dead) {
        if (change.members.size() < least) change.members.push_back(member.value);
    }
    return change;
}

void ConfigService::note_awaited(ChunkId chunk) {
    if (awaited_.size() < kAwaitedMax) awaited_[chunk] = leader_.loop.now();
}

void ConfigService::client_report(const wire::ReportChunkT& report,
                                  SessionId session,
                                  std::function<void(Result<wire::MetaReplyT>)> done) {
    // A reader needs only one replica, so it waits for a server that is expected back.
    const auto row = leader_.state.chunk(ChunkId{report.chunk});
    const auto is_offline = [this](NodeId node) {
        return chunkds_.state_of(node) == wire::NodeState::offline;
    };
    if (chunkds_.clients->has_write_lease(session, InodeId{report.ino}) ||
        (row && std::ranges::any_of(row->members, is_offline)))
        note_awaited(ChunkId{report.chunk});
    answer_report({report, session, std::move(done), leader_.loop.now()});
}

void ConfigService::answer_report(const Report& report) {
    const auto row = leader_.state.any_chunk(ChunkId{report.report.chunk});
    if (!row) return report.done(Status(Errc::not_found, "the chunk is gone"));
    if (leader_.loop.now() - report.since >= kReportWait) {
        return report.done(Status(Errc::unavailable, "no chunkd can lead this chunk now"));
    }
    const auto reply_now = [&] {
        wire::MetaReplyT reply;
        const InodeId ino{report.report.ino};
        const bool writable = chunkds_.clients->has_write_lease(report.session, ino);
        auto grant = leader_.state.grant_for(ino, report.report.index, report.session, writable);
        if (!grant || grant->chunk != report.report.chunk) {
            // A chunk that is not opened in between shows the asker the same bytes as before.
            if (!row->marks.empty() && row->marks.back().epoch.value > report.report.epoch)
                return report.done(Status(Errc::conflict, "the file no longer has this chunk"));
            grant = StateMachine::to_grant(*row);
        }
        reply.grants.push_back(std::make_unique<wire::ChunkGrantT>(std::move(*grant)));
        report.done(std::move(reply));
    };
    if (!in_force(*row)) {
        reports_.push_back(report);
        return;
    }
    if (row->epoch.value > report.report.epoch || row->is_coded()) return reply_now();
    const NodeId primary = row->members[0];
    const bool about_primary = report.report.node == primary.value;
    if (lacks_space_for_repair(chunkds_, *row) && !request_space(chunkds_, row->id))
        return report.done(Status(Errc::nospc, "no chunkd has space to replace a missing replica"));
    if (about_primary && is_of_connection(report.report.errc))
        chunkds_.complaints.note_client(primary);
    const bool stays =
        chunkds_.nodes.usable(primary) && !without_unreachable_primary(chunkds_, *row);
    if (!about_primary || stays) {
        // It is well as far as we know: told so after a while, the client tries again.
        // If we do not hear it either, another try would only outlast its lease.
        if (about_primary && (leader_.loop.now() - report.since < kReportPatience ||
                              !chunkds_.nodes.heard(primary))) {
            reports_.push_back(report);
            return;
        }
        return reply_now();
    }
    const auto promoted = [this, report](const Status& status) {
        status.is_ok() ? answer_report(report) : report.done(status);
    };
    if (!promote(*row, promoted)) reports_.push_back(report);
}

// False: a change is on its way, the primary's lease runs still, or nobody is left.
bool ConfigService::promote(const ChunkRow& row, std::function<void(const Status&)> done) {
    if (changing_.contains(row.id)) return false;
    auto change_to_make = promotion(row);
    if (!change_to_make) change_to_make = without_unreachable_primary(chunkds_, row);
    if (!change_to_make) return false;
    ++changing_[row.id];
    change({std::move(*change_to_make)}, [this, chunk = row.id, done](const auto& grants) {
        changing_.erase(chunk);
        done(grants.status());
    });
    return true;
}

void ConfigService::needed(const ChunkRow& row) {
    note_awaited(row.id);
    if (in_force(row)) promote(row, [](const Status&) {});  // else it is asked for again
}

// The members that go on without the failed ones, the primary first; all of them if none is lost,
// or too few would be left: below min_write_replicas no member is removed that has a copy. (Where
// one without is removed, writes wait until it is filled again: chunkd's plan_write.)
std::vector<NodeId> ConfigService::survivors(const ChunkRow& row,
                                             const wire::MemberFailureT& failure) const {
    const uint32_t least = std::max(1u, leader_.state.cluster().min_write_replicas);
    const auto usable = [this](NodeId node) { return chunkds_.nodes.usable(node); };
    std::vector<NodeId> kept, lost;
    for (NodeId member : row.members) {
        const bool failed = std::find(failure.failed.begin(), failure.failed.end(), member.value) !=
                            failure.failed.end();
        (failed ? lost : kept).push_back(member);
    }
    const NodeId primary = row.members[0];
    // Another copy ends later than its own: each leads in turn.
    if (static_cast<Errc>(failure.errc) == Errc::gap) {
        kept.assign(row.members.begin() + 1, row.members.end());
        if (std::none_of(kept.begin(), kept.end(), usable)) return row.members;
        std::stable_partition(kept.begin(), kept.end(), usable);
        kept.push_back(primary);
        return kept;
    }
    if (contains(lost, primary)) {
        // It has no whole copy (any more): it counts for nothing, so it goes even where few are
        // left, and one that can serve is first of the others.
        kept.assign(row.members.begin() + 1, row.members.end());
        if (std::none_of(kept.begin(), kept.end(), usable)) return row.members;
        std::stable_partition(kept.begin(), kept.end(), usable);
        return kept;
    }
    if (!lost.empty() && is_cut_off(primary, lost, failure)) {
        // It hands over, and is the one that is taken out, once there are others enough.
        kept.assign(row.members.begin() + 1, row.members.end());
        const auto well = std::stable_partition(kept.begin(), kept.end(), usable) - kept.begin();
        if (well < static_cast<int64_t>(least)) kept.push_back(primary);
        return kept;
    }
    if (lost.empty() || kept.size() >= least) return kept;
    // Without a copy they protect nothing, and could only hold up that they are filled again.
    if (static_cast<Errc>(failure.errc) == Errc::not_found) return kept;
    return row.members;
}

// The primary is the one that is cut off, not the members that fail it, if those are well and its
// connections fail with more others than theirs [37 mass removal]. (Two that lost power at once
// have leases still, so they must have been heard.)
bool ConfigService::is_cut_off(NodeId primary,
                               const std::vector<NodeId>& failed,
                               const wire::MemberFailureT& failure) const {
    if (!is_of_connection(failure.errc)) return false;
    const Nanos now = leader_.loop.now();
    const size_t failing = chunkds_.complaints.about(primary, now);
    return std::all_of(failed.begin(), failed.end(), [&](NodeId node) {
        return chunkds_.nodes.heard(node) && chunkds_.complaints.about(node, now) < failing;
    });
}

// Only about who is heard: whoever is dead fails everybody.
void ConfigService::note_complaints(NodeId primary,
                                    const std::vector<uint64_t>& failed,
                                    uint16_t errc) {
    if (!is_of_connection(errc)) return;
    for (uint64_t node : failed) {
        if (node != primary.value && chunkds_.nodes.heard(NodeId{node})) {
            chunkds_.complaints.note(primary, NodeId{node}, leader_.loop.now());
        }
    }
}

ConfigService::Grants ConfigService::reply_with(std::shared_ptr<wire::ConfigReplyT> reply,
                                                std::function<void(wire::ConfigReplyT)> done) {
    return [reply = std::move(reply),
            done = std::move(done)](Result<std::vector<wire::ChunkGrantT>> grants) {
        if (!grants) {
            reply->errc = static_cast<uint16_t>(grants.code());
            reply->text = grants.status().text();
        } else {
            for (auto& grant : *grants) {
                reply->grants.push_back(std::make_unique<wire::ChunkGrantT>(std::move(grant)));
            }
        }
        done(std::move(*reply));
    };
}

void ConfigService::report_members(const wire::ReportMembersT& report,
                                   std::function<void(wire::ConfigReplyT)> done) {
    auto reply = std::make_shared<wire::ConfigReplyT>();
    std::vector<wire::ConfigChangeT> changes;
    std::vector<ChunkRow> unchanged;
    std::set<uint64_t> handed_over, going_on;
    for (const auto& failure : report.failures) {
        const auto row = leader_.state.chunk(ChunkId{failure->chunk});
        if (!row) {
            reply->unknown.push_back(failure->chunk);
            continue;
        }
        const bool stale =
            row->epoch.value != failure->epoch || !may_report(*row, report.node, *failure);
        if (!stale && failure->left) {
            if (from_wire(failure->left.get()) < row->reached) {
                unchanged.push_back(*row);
                continue;
            }
            if (failure->holder != 0) handed_over.insert(failure->chunk);
            going_on.insert(failure->chunk);
            changes.push_back(goes_on(*row, *failure));
            continue;
        }
        if (!stale && static_cast<Errc>(failure->errc) == Errc::nospc) {
            RoomMade made = make_room(chunkds_, *row, failure->failed);
            if (made.change) {
                changes.push_back(std::move(*made.change));
            } else if (!made.wait) {
                unchanged.push_back(*row);
            }
            continue;
        }
        note_complaints(NodeId{report.node}, failure->failed, failure->errc);
        const std::vector<NodeId> members = stale ? row->members : survivors(*row, *failure);
        if (members == row->members) {
            unchanged.push_back(*row);
            continue;
        }
        if (members[0] != row->members[0]) handed_over.insert(failure->chunk);
        wire::ConfigChangeT change_to_make = change_of(*row);
        change_to_make.members.clear();
        for (NodeId member : members) change_to_make.members.push_back(member.value);
        LFS_LOG(info,
                "chunk {}: primary {} lost members, {} of {} go on",
                failure->chunk,
                report.node,
                members.size(),
                row->members.size());
        changes.push_back(std::move(change_to_make));
    }
    if (changes.empty() && unchanged.empty() && reply->unknown.empty()) {
        // Not "unavailable": that is what a metad says that does not lead.
        reply->errc = static_cast<uint16_t>(Errc::busy);
        reply->text = "it is not known yet which node has room";
        return done(std::move(*reply));
    }
    Grants answer = reply_with(reply, std::move(done));
    if (changes.empty()) return tell(unchanged, std::move(answer));
    if (!going_on.empty()) answer = note_going_on(std::move(going_on), reply, std::move(answer));
    if (!handed_over.empty()) {
        answer =
            [this, handed_over = std::move(handed_over), answer = std::move(answer)](auto grants) {
                if (grants) tell_primaries(handed_over, *grants);
                answer(std::move(grants));
            };
    }
    change(std::move(changes), std::move(answer), unchanged);
}

// Only what was agreed: a commit may have come between.
ConfigService::Grants ConfigService::note_going_on(std::set<uint64_t> chunks,
                                                   std::shared_ptr<wire::ConfigReplyT> reply,
                                                   Grants answer) {
    return [this, chunks = std::move(chunks), reply = std::move(reply), answer = std::move(answer)](
               Result<std::vector<wire::ChunkGrantT>> grants) {
        for (uint64_t chunk : chunks) {
            const auto row = leader_.state.chunk(ChunkId{chunk});
            if (row && grants && is_granted(*grants, chunk, row->went_on)) {
                reply->goes_on.push_back(chunk);
            }
        }
        answer(std::move(grants));
    };
}

// Copies that end differently are made equal also where nobody uses the chunk.
void ConfigService::tell_primaries(const std::set<uint64_t>& chunks,
                                   const std::vector<wire::ChunkGrantT>& grants) {
    for (const wire::ChunkGrantT& grant : grants) {
        if (!chunks.contains(grant.chunk)) continue;
        LiveNode* primary = chunkds_.nodes.find(NodeId{grant.members[0]});
        if (primary == nullptr) continue;
        chunkds_.order(
            *primary, wire::OrderKind::adopt, std::make_unique<wire::ChunkGrantT>(grant));
    }
}

bool ConfigService::is_running(NodeId id, uint64_t incarnation) const {
    const LiveNode* node = chunkds_.nodes.find(id);
    return node && !node->registering && node->incarnation.value == incarnation;
}

// The members of this very epoch have the bytes: only now may the origin go.
void ConfigService::cloned(const wire::ClonedT& report,
                           std::function<void(wire::ConfigReplyT)> done) {
    auto reply = std::make_shared<wire::ConfigReplyT>();
    const auto row = leader_.state.chunk(ChunkId{report.chunk});
    if (!row) return done(std::move(*reply));
    Grants answer = reply_with(std::move(reply), std::move(done));
    if (!row->origin || !report.reached || row->epoch.value != report.epoch ||
        row->members[0].value != report.node || !is_running(row->members[0], report.incarnation)) {
        return tell({*row}, std::move(answer));
    }
    wire::ConfigChangeT change_to_make = change_of(*row);
    change_to_make.cloned = std::make_unique<wire::WriteName>(*report.reached);
    change({std::move(change_to_make)}, std::move(answer));
}

}  // namespace lumeofs::metad
