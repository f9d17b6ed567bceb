// SPDX-License-Identifier: Apache-2.0
// JournalContents: the decoded records of a crashed client's journal (journal.h). Pure.
#pragma once

#include <map>
#include <vector>

#include "client/base/types.h"
#include "common/wire/handover.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

struct JournalContents {
    // J5: so many deaths by a bug in a row end the continuation, and one more the salvage.
    static constexpr uint32_t kFaultsMax = 2;

    // A mutation that was sent, or an entry of the name log as a batch of one.
    struct Mutation {
        wire::JournalRecordT record;
        wire::MutationT mutation;
    };
    struct Write {
        wire::JournalRecordT record;
        Buffer data;
    };
    struct File {
        wire::JournalFileT state;
        std::vector<Write> writes;  // oldest first
    };

    // Accepts any bytes. `is_fault`: the client has died of a fatal signal. That is counted in
    // `memory`, in case the reader dies too.
    static JournalContents read(MutableView memory, bool is_fault);
    // If not, a successor opens a new session, and only saves the changes.
    bool can_continue() const { return session != nullptr; }

    std::unique_ptr<wire::SavedSessionT> session;
    std::vector<Mutation> sent;        // oldest first
    std::map<uint64_t, Mutation> log;  // by position
    std::map<InodeId, File> files;
    std::vector<File> set_aside;              // lost files, which may have no recovery copy yet
    std::vector<wire::JournalRecordT> locks;  // their changes, oldest first
    std::vector<wire::JournalRecordT> outcomes;
    std::map<InodeId, uint64_t> outputs;  // and their data versions
    uint32_t faults = 0;
};

}  // namespace lumeofs::client
