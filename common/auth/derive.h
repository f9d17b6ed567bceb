// SPDX-License-Identifier: Apache-2.0
// All secrets of a cluster come from its key, so none stands in the database.
//
//   cluster key, of one generation     on the metads only
//   ├─ of a metad                      with which it calls the others
//   └─ of a credential                 in the key file of one client, administrator or chunkd
//      ├─ of a ticket                  of a chunkd's credential: opens that chunkd for one caller
//      └─ for seals                    of a chunkd's credential: capability.h
//
// A secret is bound to all that its holder may claim in a hello: with another claim the listener
// derives another secret, and the login fails. A change here locks everybody out. Pure.
#pragma once

#include "common/auth/secret.h"
#include "common/env/transport.h"

namespace lumeofs::auth {

inline Secret metad_secret(const Secret& cluster_key, NodeId caller) {
    return cluster_key.derive("metad", packed(caller.value));
}

// `node` is 0 unless it is a chunkd's.
inline Secret credential_secret(const Secret& cluster_key, Role role, NodeId node, uint64_t id) {
    return cluster_key.derive("credential", packed(role, node.value, id));
}

inline Secret seal_secret(const Secret& of_chunkd) { return of_chunkd.derive("seal"); }

inline Secret ticket_secret(const Secret& of_chunkd, const Hello& caller) {
    const Login& login = caller.login;
    return of_chunkd.derive("ticket",
                            packed(caller.role,
                                   caller.node.value,
                                   login.credential,
                                   login.session.value,
                                   login.valid_until));
}

}  // namespace lumeofs::auth
