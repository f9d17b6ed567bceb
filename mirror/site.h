// SPDX-License-Identifier: Apache-2.0
// Site: one of the two clusters, as the mirror is its client. single-thread: the loop.
#pragma once

#include "client/mount.h"
#include "client/vfs.h"
#include "common/wire/mirror.h"

namespace lumeofs::mirror {

using client::DataRange;
using client::Done;
using client::StatusDone;

// A piece of a file: its chunk, and the ranges of it that hold data. A hole has none.
struct Located {
    client::ChunkPtr chunk;
    std::vector<DataRange> extents;
};

class Site {
public:
    Site(Loop& loop, Transport& transport, Prng prng, client::ClientOptions options);

    // With a new session. No answer to anything of before comes any more.
    void restart();
    bool is_up() const { return meta().lease_valid(); }
    bool refuses() const { return !is_up() && !meta().refusal().empty(); }
    // As its leader said when this session was to be opened.
    bool lacks_volume() const { return lacks_volume_ && refuses(); }
    std::string name() const;      // for people
    std::string why_down() const;  // likewise

    client::Vfs& vfs() const { return *vfs_; }
    client::MetaClient& meta() const { return vfs_->parts().meta(); }
    client::ChunkClient& chunks() const { return vfs_->parts().chunks(); }

    void change(wire::MutationOpUnion op, Done<wire::MetaReplyT> done);
    void step(const wire::MirrorOrderT& order, Done<wire::MirrorStateT> done);
    void view(const wire::MirrorQuestionT& question, Done<wire::MirrorViewT> done);
    void page(const wire::MirrorQuestionT& question, Done<wire::MirrorPageT> done);
    // `file` may be a number of a view. Bytes from `length` on do not count.
    void locate(InodeId file, uint32_t index, uint64_t length, Done<Located> done);

private:
    void ask(const wire::MirrorQuestionT& question, client::MetaDone done);

    Loop& loop_;
    Transport& transport_;
    Prng prng_;
    const client::ClientOptions options_;
    std::unique_ptr<client::Vfs> vfs_;
    bool lacks_volume_ = false;
};

}  // namespace lumeofs::mirror
