// SPDX-License-Identifier: Apache-2.0
// Paths: the walk that a kernel does for a mount. It begins at the root of the connection, and
// neither ".." nor a symbolic link leads above that.
// single-thread: the loop; but path_from() is pure.
#pragma once

#include <optional>
#include <string>

#include "sdk/call.h"

namespace lumeofs::sdk {

// A copy of a program's argument, if it can be a path.
Result<std::string> path_from(const char* text);

// The last name of a path, which need not exist. That of "/" is ".". With dots, `directory` is
// the one that they mean.
struct Place {
    InodeId directory;
    std::string name;
    bool ends_in_slash = false;
    std::optional<client::Attr> attr;  // none: it is not there, or Last::unseen

    bool is_dots() const { return name == "." || name == ".."; }
};

// The last name is not looked up; or it is, and a symbolic link is kept or followed.
enum class Last : uint8_t { unseen, kept, followed };

// An error on the way ends the call.
void walk(const CallPtr& call, std::string path, Last last, std::function<void(const Place&)> next);
// So does a last name that is not there.
void find(const CallPtr& call,
          std::string path,
          Last last,
          std::function<void(const client::Attr&)> next);

// Another client has removed or replaced an inode since its name was looked up.
inline bool is_gone(Errc code) { return code == Errc::noent || code == Errc::stale; }

}  // namespace lumeofs::sdk
