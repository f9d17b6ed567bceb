// SPDX-License-Identifier: Apache-2.0
// Volumes: this metad's replicas of the volumes besides `default`, as the map wants them.
//
// A replica that the map wants is opened empty, and waits until the volume's leader takes it in. A
// volume is founded only by the metad that has just put it into the map, and only in that call: so
// no loss of disks makes an empty volume in the place of a full one. A metad answers for every
// volume, also where it has no replica: it then names a metad that has one.
//
// To open or erase a replica takes dozens of syncs. So a task does it for one only, and a rest
// follows, which leaves loop and disk to the volumes that serve. One that may have a vote, as after
// a start, does not wait for the end of a rest.
//
//   I31  A replica is erased only if its volume is deleted, or has settled elsewhere. In that case
//        its own log does not name it any more.
//   I32  After a start no replica is opened before a leader of group 0 has had a look at this disk.
//        If any group finds it in an older state, no replica on it keeps its vote: the metads that
//        know it of another group may be off, or put back as well.
// single-thread: the loop.
#pragma once

#include "common/rpc/lanes.h"
#include "metad/replica.h"

namespace lumeofs::metad {

class Volumes final : public OwnVolumes {
public:
    using MakeDoor = std::function<RpcServerEvents(std::function<bool()> leads)>;

    Volumes(const Shelter& shelter, Lanes& lanes, Replica& first, MakeDoor door)
        : shelter_(shelter),
          lanes_(lanes),
          first_(first),
          cluster_(first.place().cluster),
          make_door_(std::move(door)) {}

    void start();
    Status give_up_votes(uint32_t finder);  // in all other groups
    Replica* find(uint32_t group);
    void for_each(const std::function<void(Replica&)>& visit);

    Status found(uint32_t group) override;
    std::map<uint32_t, OwnVolume> all() override;

private:
    struct Room {
        Room(Loop& outer, Lanes& lanes, uint32_t group) : loop(outer, group), way(lanes, group) {}
        ~Room() { door->stop(); }
        OwnLoop loop;
        LaneTransport way;
        std::unique_ptr<RpcServer> door;
        std::unique_ptr<Replica> replica;
        bool has_files = false;
        std::string trouble;  // why it is not open
        Nanos tried_at = 0, needed_at = 0, call_at = 0;
        Nanos led_at = 0;  // when it last knew a leader, or was not open
        size_t hints = 0;
    };
    Room& room(uint32_t group);
    void turn_away(Room& room, const RpcPeer& peer, const RpcRequest& request);
    void follow_map();
    void follow(Room& room, const Volume* volume, const ConsensusStatus& cluster, Nanos now);
    void rest_after(Nanos began);
    bool may_erase(Room& room, const Volume& volume) const;
    Status open(Room& room, bool founds);
    void close(Room& room);
    Status erase(Room& room);
    std::string dir_of(const Room& room) const;

    const Shelter shelter_;
    Lanes& lanes_;
    Replica& first_;  // of group 0
    const std::shared_ptr<ClusterView> cluster_;
    const MakeDoor make_door_;
    bool was_led_ = false;  // group 0, since the start
    Nanos worked_until_ = -1, rests_until_ = -1;
    std::unique_ptr<consensus::Neighbours> neighbours_;  // from the first volume on
    std::map<uint32_t, Room> rooms_;
    Timer timer_{shelter_.env.loop}, next_turn_{shelter_.env.loop};
};

}  // namespace lumeofs::metad
