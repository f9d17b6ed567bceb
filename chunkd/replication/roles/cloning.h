// SPDX-License-Identifier: Apache-2.0
// Cloning: copy on write. A primary gives a new chunk the bytes of its origin.
//
// As long as a configuration names an origin, the chunk holds no write of a client: those wait, and
// reads are answered from the origin. The primary turns each piece of the origin into a named
// write of its own; settling, filling and repair need to know nothing of this. Such a write holds
// only checksums, and each store shares the blocks of its own copy of the origin that have them.
// Within a family these are the stored checksums, so data is read only for a copy that lacks it.
// When all is committed metad is told; it takes the origin away in a new epoch, and clients'
// writes go on.
//
// Crash of anybody: the origin is still a reference and cannot change, so the next primaryship
// writes the same bytes again.
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include <deque>
#include <memory>
#include <set>

#include "chunkd/replication/copies/local_copy.h"
#include "chunkd/replication/copies/origin.h"
#include "chunkd/replication/roles/window.h"

namespace lumeofs::replication {

class Primaryship;

class Cloning {
public:
    Cloning(ReplicaHost& host, Primaryship& lead, LocalCopy& copy);

    Origin& origin() { return *origin_; }
    // The origin is lost (nodata) or damaged (corrupt): writers hear of it.
    Errc obstacle() const { return obstacle_; }
    // Something may have changed: the next steps are taken in a task of their own.
    void go_on();
    // A copy needs the data of this salted write in the window.
    void load(uint64_t number);

private:
    struct Piece {
        uint64_t offset = 0;
        uint64_t length = 0;
        bool data = false;    // else it is only reserved
        bool salted = false;  // it is tried without reading the data
    };
    enum class Stage : uint8_t { find_reserved, find_data, copying };

    void step();
    void list(bool data);
    void fetch(const Piece& piece);
    void fetch_sums(const Piece& piece);
    void queue_as_data(const Piece& piece);
    void load_wanted();
    void write(const Piece& piece, NamedWrite named);
    bool has_failed(Errc errc);
    void tell_metad();

    ReplicaHost& host_;
    Primaryship& lead_;
    LocalCopy& copy_;
    const std::shared_ptr<Origin> origin_;
    Stage stage_ = Stage::find_reserved;
    std::vector<wire::Range> taken_;  // of the origin: with data, or reserved
    std::deque<Piece> pieces_;
    std::set<uint64_t> wanted_, loading_;  // see load()
    uint32_t asking_ = 0;                  // the origin, or metad
    bool posted_ = false;
    Nanos retry_at_ = 0;
    Errc obstacle_ = Errc::ok;
};

}  // namespace lumeofs::replication
