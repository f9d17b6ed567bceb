// SPDX-License-Identifier: Apache-2.0
#include "mirror/site.h"

#include <fmt/format.h>

#include "common/wire/codec.h"

namespace lumeofs::mirror {
namespace {

template <typename Message>
client::MetaDone decoding(Done<typename Message::NativeTableType> done) {
    return [done = std::move(done)](const client::MetaAnswer& answer) {
        if (!answer.status.is_ok()) return done(answer.status);
        done(wire::decode<Message>(answer.reply.data));
    };
}

}  // namespace

Site::Site(Loop& loop, Transport& transport, Prng prng, client::ClientOptions options)
    : loop_(loop), transport_(transport), prng_(prng), options_(std::move(options)) {
    restart();
}

void Site::restart() {
    vfs_.reset();
    vfs_ = std::make_unique<client::Vfs>(loop_, transport_, Prng(prng_.next()), options_);
    vfs_->start([](const Status& status) { ignore(status, "why_down() tells it"); });
    lacks_volume_ = false;
    ask({}, [this](const client::MetaAnswer& answer) {
        lacks_volume_ = answer.status.code() == Errc::not_found;
    });
}

std::string Site::name() const { return "the site of " + options_.metads.front(); }

std::string Site::why_down() const {
    const std::string refusal = meta().refusal();
    return name() + (refusal.empty() ? " does not respond" : " refuses: " + refusal);
}

void Site::change(wire::MutationOpUnion op, Done<wire::MetaReplyT> done) {
    meta().mutate(client::Change::plain, {}, std::move(op), [done](client::MetaAnswer answer) {
        answer.status.is_ok() ? done(std::move(answer.reply)) : done(answer.status);
    });
}

void Site::step(const wire::MirrorOrderT& order, Done<wire::MirrorStateT> done) {
    wire::MirrorStepT step;
    step.body = wire::encode<wire::MirrorOrder>(order);
    wire::MutationOpUnion op;
    op.Set(std::move(step));
    meta().mutate(
        client::Change::plain, {}, std::move(op), decoding<wire::MirrorState>(std::move(done)));
}

void Site::ask(const wire::MirrorQuestionT& question, client::MetaDone done) {
    wire::AskMirrorT op;
    op.body = wire::encode<wire::MirrorQuestion>(question);
    meta().query({}, std::move(op), std::move(done));
}

void Site::view(const wire::MirrorQuestionT& question, Done<wire::MirrorViewT> done) {
    ask(question, decoding<wire::MirrorView>([done](Result<wire::MirrorViewT> view) {
            view && !view->state ? done(Errc::corrupt) : done(std::move(view));
        }));
}

void Site::page(const wire::MirrorQuestionT& question, Done<wire::MirrorPageT> done) {
    ask(question, decoding<wire::MirrorPage>(std::move(done)));
}

void Site::locate(InodeId file, uint32_t index, uint64_t length, Done<Located> done) {
    wire::GetLayoutT op;
    op.ino = file.value;
    op.first = index;
    op.count = 1;
    meta().query({}, op, [=, this](const client::MetaAnswer& answer) {
        if (!answer.status.is_ok()) return done(answer.status);
        if (answer.reply.grants.empty()) return done(Located());
        const auto chunk = std::make_shared<client::ChunkRef>();
        chunk->grant = *answer.reply.grants.front();
        const uint64_t end = std::min(length, chunk->grant.valid_to);
        chunks().extents(file, chunk, {{0, end}}, [=](Result<std::vector<DataRange>> blocks) {
            if (!blocks) return done(blocks.status());
            for (DataRange& range : *blocks)
                range.length = std::min(range.end(), std::max(range.offset, end)) - range.offset;
            done(Located{chunk, std::move(*blocks)});
        });
    });
}

}  // namespace lumeofs::mirror
