// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/sessions.h"

#include "common/base/words.h"
#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

using Verdict = DormancyVerdict::Verdict;

const char* verdict_word(Verdict verdict) { return verdict == Verdict::idle ? "idle" : "writing"; }
std::string loss_word(uint64_t inodes) { return "lost " + std::to_string(inodes); }

RecordChange save_note(SessionId session, std::string word) {
    return RecordChange({.kind = Kind::dormant,
                         .node = NodeId{session.value},
                         .word = std::move(word),
                         .amount = static_cast<uint64_t>(DormantSession::Phase::asleep_marked)});
}

WriterNote parse_note(const DirectiveRow& row) {
    WriterNote note{SessionId{row.node.value}, {}, {}, row.since, RecordChange(row).as_erasure()};
    for (const Verdict verdict : {Verdict::idle, Verdict::writing}) {
        if (row.word == verdict_word(verdict)) note.verdict = verdict;
    }
    const uint64_t inodes = parse_number(row.word.substr(row.word.find(' ') + 1)).value_or(0);
    if (inodes != 0 && row.word == loss_word(inodes)) note.lost_inodes = inodes;
    return note;
}

}  // namespace

std::optional<DormantSession> DormantSession::load(const Records& records, SessionId session) {
    const DirectiveRow* row = find_row(records, Kind::dormant, NodeId{session.value});
    if (row == nullptr) return std::nullopt;
    return DormantSession{session, static_cast<Phase>(row->amount), row->since, row->until};
}

std::vector<DormantSession> DormantSession::load_all(const Records& records) {
    std::vector<DormantSession> found;
    for (const DirectiveRow& row : rows_of(records, Kind::dormant)) {
        if (row.word.empty())
            found.push_back(
                {SessionId{row.node.value}, static_cast<Phase>(row.amount), row.since, row.until});
    }
    return found;
}

RecordChange DormantSession::save() const {
    const RecordChange change({.kind = Kind::dormant,
                               .node = NodeId{session.value},
                               .amount = static_cast<uint64_t>(phase)});
    return phase == Phase::awake ? change.as_erasure() : change;
}

std::optional<DormancyVerdict> DormancyVerdict::load(const Records& records,
                                                     SessionId session,
                                                     Verdict verdict) {
    const DirectiveRow* row =
        find_row(records, Kind::dormant, NodeId{session.value}, verdict_word(verdict));
    if (row == nullptr) return std::nullopt;
    return DormancyVerdict{session, verdict, row->since};
}

RecordChange DormancyVerdict::save() const { return save_note(session, verdict_word(verdict)); }

std::optional<LostChanges> LostChanges::load(const Records& records,
                                             SessionId session,
                                             uint64_t inodes) {
    const DirectiveRow* row =
        find_row(records, Kind::dormant, NodeId{session.value}, loss_word(inodes));
    if (row == nullptr) return std::nullopt;
    return LostChanges{session, inodes, row->since, row->until};
}

RecordChange LostChanges::save() const { return save_note(session, loss_word(inodes)); }

std::vector<WriterNote> WriterNote::load_all(const Records& records) {
    std::vector<WriterNote> found;
    for (const DirectiveRow& row : rows_of(records, Kind::dormant)) {
        if (!row.word.empty()) found.push_back(parse_note(row));
    }
    return found;
}

bool RecoveryDirectory::exists(const Records& records, InodeId parent, std::string_view name) {
    return find_row(records, Kind::recovery, NodeId{parent.value}, name) != nullptr;
}

std::vector<RecoveryDirectory> RecoveryDirectory::load_all(const Records& records) {
    std::vector<RecoveryDirectory> found;
    for (const DirectiveRow& row : rows_of(records, Kind::recovery))
        found.push_back({InodeId{row.node.value}, row.word});
    return found;
}

RecordChange RecoveryDirectory::save() const {
    return RecordChange({.kind = Kind::recovery, .node = NodeId{parent.value}, .word = name});
}

}  // namespace lumeofs::metad::record
