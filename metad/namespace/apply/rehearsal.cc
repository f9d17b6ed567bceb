// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/apply/rehearsal.h"

#include <utility>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "metad/namespace/apply/apply.h"

namespace lumeofs::metad {

void Rehearsal::start(const Tables& live, const std::vector<View>& commands, Task done) {
    LFS_ASSERT(!is_running_ && !commands.empty());
    is_running_ = true;
    std::vector<Bytes> copies;
    copies.reserve(commands.size());
    for (const View command : commands) copies.emplace_back(command.begin(), command.end());
    auto step = [this,
                 &db = live.db,
                 memory = live.memory(),
                 copies = std::move(copies),
                 next = size_t{0}]() mutable {
        if (next == 0 && !begin(db, memory)) return false;
        metad::apply(*tables_, LogIndex{tables_->state.applied + 1}, copies[next]);
        if (++next < copies.size() && !db_->failed()) return true;
        end();
        return false;
    };
    workers_->run(std::move(step), [this, done = std::move(done)] {
        is_running_ = false;
        done();
    });
}

bool Rehearsal::begin(const Db& live, const Tables::Memory& memory) {
    if (!db_) {
        Result<std::unique_ptr<Db>> opened = live.open_sibling();
        if (!opened) {
            LFS_LOG(warn, "cannot load metadata in the background: {}", opened.status().text());
            return false;
        }
        db_ = std::move(*opened);
        tables_ = std::make_unique<Tables>(*db_);
    }
    db_->begin();
    tables_->restore(memory);
    return true;
}

void Rehearsal::end() {
    tables_->write_memory();
    tables_->truncated.clear();
    db_->roll_back();
    if (!db_->failed()) return;
    tables_.reset();
    db_.reset();
}

void Rehearsal::wait() {
    if (is_running_) workers_->wait();
}

void Rehearsal::close() {
    wait();
    tables_.reset();
    db_.reset();
}

}  // namespace lumeofs::metad
