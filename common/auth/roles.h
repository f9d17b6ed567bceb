// SPDX-License-Identifier: Apache-2.0
// The table of who may send which method to whom. It is closed: a method without a row does not
// compile, and a number that is no method is refused. Daemons ask before they decode a body.
// Without keys a role is only what a hello claims, and the table guards against mistakes. Pure.
#pragma once

#include "common/env/transport.h"

namespace lumeofs::auth {

// Errc::perm, with a text that names all three; Errc::nosys if such a listener has no such method.
Status check_role(Role caller, Role listener, uint16_t method);

}  // namespace lumeofs::auth
