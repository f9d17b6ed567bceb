// SPDX-License-Identifier: Apache-2.0
// The proof in a hello (common/wire/frame.h): its writer has the secret of its login.
//
// It only keeps strangers out cheaply, before the listener spends memory and time on TLS. Anybody
// on the path can replay it. TLS proves the rest, and vouches for all that the hello says, since
// the hello is the name of its pre-shared key. Thread-safe.
#pragma once

#include "common/auth/secret.h"
#include "common/wire/frame.h"

namespace lumeofs::auth {

// With a new nonce.
HelloBytes proven_hello(const Hello& hello, const Secret& secret);
// Both require kMaxHelloBytes bytes.
bool is_proven(View hello, const Secret& secret);
View vouched_part(View hello);

}  // namespace lumeofs::auth
