// SPDX-License-Identifier: Apache-2.0
#include "client/journal/journal_contents.h"

#include <algorithm>
#include <utility>

#include "client/journal/record_store.h"
#include "common/wire/codec.h"

namespace lumeofs::client {
namespace {

bool add_mutation(wire::JournalRecordT record, View encoded, JournalContents* contents) {
    Result<wire::MutationT> mutation = wire::decode<wire::Mutation>(encoded);
    if (!mutation || mutation->slot >= kSlotsPerSession) return false;
    if (record.kind == wire::JournalKind::sent) {
        contents->sent.push_back({std::move(record), std::move(*mutation)});
        return true;
    }
    const wire::BatchT* batch = mutation->batch.get();
    if (!batch || batch->ops.size() != 1 || !batch->ops[0]->caller || batch->seen.empty())
        return false;
    const uint64_t position = record.position;
    contents->log[position] = {std::move(record), std::move(*mutation)};
    return position != 0;
}

// A file record without a state ends the earlier records of its inode.
bool set_aside(InodeId ino, JournalContents* contents) {
    auto file = contents->files.extract(ino);
    if (!file || !file.mapped().state.attr) return false;
    contents->set_aside.push_back(std::move(file.mapped()));
    return true;
}

bool add_record(const Buffer& bytes, JournalContents* contents) {
    size_t size = 0;
    Result<wire::JournalRecordT> record = wire::decode_journal_record(bytes.view(), &size);
    if (!record) return false;
    const Buffer data = bytes.slice(size, bytes.size() - size);
    const InodeId ino{record->ino};
    if (record->kind > wire::JournalKind::MAX) return false;
    switch (record->kind) {
        case wire::JournalKind::session: contents->session = std::move(record->session); break;
        case wire::JournalKind::sent:
        case wire::JournalKind::logged:
            return add_mutation(std::move(*record), data.view(), contents);
        case wire::JournalKind::file:
            if (!record->file) return set_aside(ino, contents);
            if (!record->file->attr) return false;
            contents->files[ino].state = std::move(*record->file);
            break;
        case wire::JournalKind::write:
            if (data.empty() || record->offset > kFileSizeLimit - data.size()) return false;
            contents->files[ino].writes.push_back({std::move(*record), data});
            break;
        case wire::JournalKind::lock: contents->locks.push_back(std::move(*record)); break;
        case wire::JournalKind::outcome: contents->outcomes.push_back(std::move(*record)); break;
        case wire::JournalKind::output: contents->outputs[ino] = record->data_version; break;
        case wire::JournalKind::none: return false;
    }
    return true;
}

}  // namespace

JournalContents JournalContents::read(MutableView memory, bool is_fault) {
    JournalContents contents;
    contents.faults = RecordStore::count_fault(memory, is_fault);
    if (contents.faults > kFaultsMax) return contents;
    const RecordStore::Contents stored = RecordStore::read(memory);
    bool is_whole = stored.is_whole;
    for (const Buffer& bytes : stored.records) is_whole &= add_record(bytes, &contents);
    is_whole &=
        std::erase_if(contents.files, [](const auto& one) { return !one.second.state.attr; }) == 0;
    const auto& log = contents.log;
    is_whole &= log.empty() || log.rbegin()->first - log.begin()->first == log.size() - 1;
    if (!is_whole || contents.faults == kFaultsMax) contents.session.reset();
    return contents;
}

}  // namespace lumeofs::client
