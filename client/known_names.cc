// SPDX-License-Identifier: Apache-2.0
#include "client/known_names.h"

#include "common/base/planted_bug.h"

namespace lumeofs::client {

uint64_t KnownNames::mutate(Change change,
                            const Caller& caller,
                            wire::MutationOpUnion op,
                            MetaDone done) {
    NameChange names = cache_.begin(op);
    return meta_.mutate(
        change,
        caller,
        std::move(op),
        [this, names = std::move(names), done = std::move(done)](MetaAnswer answer) {
            cache_.end(names, answer);
            drop_if_full();
            done(std::move(answer));
        });
}

void KnownNames::drop_if_full() {
    if (!cache_.full()) return;
    cache_.close();
    loop_.at(lent_.until_all(), [this] {
        meta_.session_request(wire::GiveBackReadT{}, [this](const MetaAnswer&) {
            cache_.reopen();
            gave_all_back_();
        });
    });
}

void KnownNames::lookup(const Caller& caller,
                        InodeId parent,
                        const std::string& name,
                        MetaDone done) {
    wire::LookupT op;
    op.parent = parent.value;
    op.name = name;
    auto learn = [this, parent, name](const MetaAnswer& answer, uint64_t epoch) {
        const bool found = answer.status.is_ok() && answer.reply.attr;
        const InodeId child{found ? answer.reply.attr->ino : 0};
        if (!found && answer.status.code() != Errc::noent) return;
        cache_.learn_name(answer.reply, epoch, parent, name, child);
        if (found) cache_.learn(answer.reply, epoch);
    };
    ask(caller, std::move(op), learn, std::move(done));
}

void KnownNames::getattr(const Caller& caller, InodeId ino, MetaDone done) {
    wire::GetAttrT op;
    op.ino = ino.value;
    auto learn = [this](const MetaAnswer& answer, uint64_t epoch) {
        if (answer.status.is_ok()) cache_.learn(answer.reply, epoch);
    };
    ask(caller, op, learn, std::move(done));
}

void KnownNames::list(const Caller& caller, const wire::ReadDirT& op, MetaDone done) {
    auto learn = [this, dir = InodeId{op.ino}](const MetaAnswer& answer, uint64_t epoch) {
        if (answer.status.is_ok()) cache_.learn_listing(answer.reply, epoch, dir);
    };
    ask(caller, op, learn, std::move(done));
}

Nanos KnownNames::lend_attr(const Caller& caller, InodeId ino) {
    if (!counts(caller) || !cache_.attr(ino)) return 0;
    return lent_.lend(ino, loop_.now(), meta_.lease_until());
}

Nanos KnownNames::lend_name(const Caller& caller,
                            InodeId parent,
                            const std::string& name,
                            InodeId child) {
    if (!counts(caller) || cache_.child(parent, name) != child) return 0;
    return lent_.lend(parent, loop_.now(), meta_.lease_until());
}

Nanos KnownNames::recall(InodeId ino, uint64_t last_grant) {
    cache_.recall(ino, last_grant);
    drop_if_full();
    return planted_bug("client.recall_not_waited_out") ? 0 : lent_.until(ino);
}

Nanos KnownNames::forget_all() {
    cache_.clear();
    return lent_.until_all();
}

}  // namespace lumeofs::client
