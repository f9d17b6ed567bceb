// SPDX-License-Identifier: Apache-2.0
#include "metad/service/format_raise.h"

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/release.h"
#include "common/wire/codec.h"
#include "metad/namespace/records/cluster.h"

namespace lumeofs::metad {

void FormatRaise::start(uint64_t reign, const Task& then) {
    const uint64_t stored = state_.format().number, oldest = own_release().oldest_format;
    if (!state_.is_bootstrapped() || stored >= oldest || planted_bug("metad.serves_old_format"))
        return then();
    LFS_LOG(info, "raising the format from {} to {}", stored, oldest);
    wire::CommandT command;
    // The first command of the leadership takes the step in time, after the record that keeps the
    // trash from following a wrong clock (command_time.h). Old formats lack that record.
    command.now_ns = state_.last_now_ns();
    // In the previous reign, this entry would hide that the metadata is old (old_metadata.h).
    command.reign = reign;
    command.op = record::Format{oldest}.save().command();
    const auto applied = [this, reign, then, oldest](const Result<Bytes>&) {
        if (state_.format().number >= oldest) return then();
        retry_.start(kBeat, [this, reign, then] { start(reign, then); });
    };
    consensus_.propose(wire::encode<wire::Command>(command), attempt_.guard(applied));
}

void FormatRaise::cancel() {
    retry_.stop();
    attempt_.restart();
}

}  // namespace lumeofs::metad
