// SPDX-License-Identifier: Apache-2.0
// QueryService: the clients' Method::query.
//
// After a read barrier, the changes that another session has buffered for the inode are flushed, or
// shown if only attributes are asked for. The answer then comes from the applied state, with read
// leases on what it shows.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/service/change_feed.h"
#include "metad/service/leader.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {

class MirrorService;

class QueryService {
public:
    QueryService(Leader& leader, SessionService& sessions, MirrorService& mirror)
        : leader_(leader), sessions_(sessions), mirror_(mirror) {}

    void handle(const RpcPeer& peer, const RpcRequest& request);

private:
    struct Asked;  // one query

    void query(const std::shared_ptr<Asked>& asked);
    bool read_rows(const std::shared_ptr<Asked>& asked);
    void add_more_layouts(const wire::QueryT& query, wire::MetaReplyT* reply);
    bool waits_for_logs(const std::shared_ptr<Asked>& asked, InodeId target);
    bool is_refused(const Asked& asked);
    bool is_for_mirror(const std::shared_ptr<Asked>& asked);
    // `shown`: attributes of its target that are not committed, good for this answer; or null.
    void answer_query(Asked& asked, const wire::AttrT* shown);
    void send(const Asked& asked, wire::MetaReplyT reply);
    void add_room(InodeId ino, wire::StatFsInfoT* info) const;
    static void lay_over(const wire::AttrT& shown, wire::AttrT* attr);
    InodeId target_of(const wire::QueryT& query);

    Leader& leader_;
    SessionService& sessions_;
    MirrorService& mirror_;
};

}  // namespace lumeofs::metad
