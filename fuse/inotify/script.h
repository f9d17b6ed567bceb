// SPDX-License-Identifier: Apache-2.0
// Script: answers the requests of one replay (docs/design/INOTIFY.md, V2 to V4 and V6 to V8).
//
// It shows the kernel the names as they were before a change, and then says that the change is
// done. All its timeouts are zero, so no program uses these answers. Its only way to the cluster
// is ScriptHost::getattr. A *phantom* is a node with an unused number. single-thread: the loop.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "common/base/lifetime.h"
#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

struct ScriptHost {
    KnownNodes& known;
    InodeId root;
    std::optional<client::Attr> root_attr = {};  // as the kernel was told last
    std::map<InodeId, bool> has_returned = {};   // a program has found a node that was gone
    // Consecutive replays of one file share these, so the kernel can keep a name instead of looking
    // it up twice. A rename needs two: between names of one node it does nothing.
    std::array<InodeId, 2> file_phantoms = {known.unused_number(), known.unused_number()};
    InodeId subject = {};
    std::function<bool(uint64_t unique, int error, View body)> reply = {};
    // Errc::timedout after so long.
    std::function<void(InodeId, Nanos, client::Done<client::Attr>)> getattr = {};
    // The kernel is to ignore the attributes in the replies that it is waiting for.
    std::function<void(InodeId)> void_attributes = {};
    std::function<void(const client::Attr&)> count_lookup = {};

    // The next replays are of this inode. The handle in an event must not lead to another (V8).
    void turn_to(InodeId next);
};

struct ScriptedName {
    Place place;
    uint32_t type = 0;  // of S_IFMT; 0: the name is free
    InodeId node = {};  // that the kernel has; without one, a phantom of that type
    bool is_gone = false;
    InodeId phantom = {};
    bool was_looked_up = false;
};

class Script {
public:
    static constexpr uint32_t kOnlyLookups = 0;
    struct Conflict {
        size_t name = 0;
        InodeId node;  // that is in the way
    };

    // `change` is the opcode that is to succeed. A rename has two names, the old one first.
    // `directory` is the node of a call without a name.
    Script(ScriptHost& host,
           uint32_t change,
           std::vector<ScriptedName> names,
           InodeId directory = {});

    void answer(View request);
    void call_returned(int error);

    const std::vector<ScriptedName>& names() const { return names_; }
    bool has_succeeded() const { return has_succeeded_; }
    bool has_timed_out() const { return has_timed_out_; }
    // The file whose size the kernel is about to set. The call needs no further lock (V6).
    InodeId resized() const { return resized_; }
    const std::optional<Conflict>& conflict() const { return conflict_; }

private:
    InodeId node_of(uint64_t number) const;
    ScriptedName* name_at(const Place& place);
    const ScriptedName* name_of(InodeId node) const;
    InodeId displaced_by(const ScriptedName& name) const;
    bool has_returned(const ScriptedName& name) const;
    client::Attr phantom_attr(const ScriptedName& name) const;
    client::Attr attr_from_memory(InodeId node, uint32_t type);
    void with_attr_of_file(const ScriptedName& name, const client::Done<client::Attr>& done);
    void look_up(uint64_t unique, const Place& place);
    void send_entry(uint64_t unique, const client::Attr& attr);
    void send_attr(uint64_t unique, const Result<client::Attr>& attr);
    void get_attributes(uint64_t unique, InodeId node);
    void set_attributes(uint64_t unique, InodeId node);
    void change_names(uint64_t unique, const std::vector<Place>& places);
    void note_change();
    void touch(uint64_t unique, InodeId node);

    ScriptHost& host_;
    const uint32_t change_;
    std::vector<ScriptedName> names_;
    const InodeId directory_;
    bool has_succeeded_ = false;
    bool has_timed_out_ = false;
    InodeId resized_;
    std::optional<Conflict> conflict_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::fusefs
