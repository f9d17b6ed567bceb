// SPDX-License-Identifier: Apache-2.0
// Request: one FUSE request on its way. It is answered exactly once; one that goes out of scope
// unanswered is answered EIO and logged, because an application would hang for ever otherwise.
// Move-only by shared_ptr; single-thread: the loop, which also reads /dev/fuse.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "client/vfs.h"
#include "common/env/errno_map.h"
#include "fuse/callers/callers.h"
#include "fuse/kernel/convert.h"
#include "fuse/kernel/device.h"
#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

class Session;
struct Operation;

class Request : public std::enable_shared_from_this<Request> {
public:
    Request(Session& session, fuse_req_t req, const char* name);
    ~Request();
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;

    Session& session() { return session_; }
    const client::Caller& caller() const { return caller_; }
    fuse_req_t raw() const { return req_; }
    const RawFacts& facts() const { return facts_; }
    uid_t local_uid() const { return local_uid_; }  // before any squash
    std::optional<SystemCall> call;                 // of its thread: see Session::with_call()

    void hide_from_activity();

    void error(const Status& status);
    void ok() { error(Status()); }
    void none();
    void entry(const client::Attr& attr, const Place& place);
    void stand_in(const client::Attr& attr, const Place& place);  // known_nodes.h
    void trial_entry(uint64_t node);                              // expiry_trial.h
    void attr(const client::Attr& attr);
    void opened(const client::Opened& opened, fuse_file_info info);
    void created(const client::Opened& opened, fuse_file_info info);
    void written(uint64_t count);
    void bytes(View data);
    void data(const client::ReadData& data, size_t requested);
    void text(const std::string& text);
    void size(size_t size);
    void offset(uint64_t offset);
    void lock(const Lock& found);
    void ioctl(View data);
    void statfs(const client::StatFs& info);

private:
    friend class Session;
    fuse_req_t take();  // for the answer; asserts that there was none yet
    bool answers_listener();

    Session& session_;
    fuse_req_t req_;
    const char* name_;
    client::Caller caller_;
    const RawFacts facts_;
    uid_t local_uid_ = 0;
    bool lacks_group_ = false;            // of its author: see Session::run_at()
    std::unique_ptr<Operation> watched_;  // only while somebody watches the activity
};

using RequestPtr = std::shared_ptr<Request>;

// For operations without a value, and those with one: `[r](auto& value) { r->entry(value); }`.
inline client::StatusDone done_status(RequestPtr request) {
    return [request = std::move(request)](const Status& status) { request->error(status); };
}
template <typename T, typename F>
client::Done<T> done_with(RequestPtr request, F answer) {
    return [request = std::move(request), answer = std::move(answer)](Result<T> result) {
        if (!result) {
            request->error(result.status());
        } else {
            answer(*request, *result);
        }
    };
}

// For operations that name an inode, not a name: that it is gone means that whoever looked it up
// was late (another rename or unlink won). ESTALE makes the kernel walk the path again; ENOENT
// would make an open fail whose name exists all the time, as when a file is replaced by rename.
template <typename T, typename F>
client::Done<T> done_with_inode(RequestPtr request, F answer) {
    return [request = std::move(request), answer = std::move(answer)](Result<T> result) {
        if (!result) {
            const bool gone = result.code() == Errc::noent;
            request->error(gone ? Status(Errc::stale) : result.status());
        } else {
            answer(*request, *result);
        }
    };
}

}  // namespace lumeofs::fusefs
