// SPDX-License-Identifier: Apache-2.0
// Admission: finds the key under which a request is served, and its route and body.
// A request proves its key by its signature or by that of its form. An unsigned read is served
// with the public key of its bucket, if an administrator has created one.
// Blocking; single-thread: that of its connection.
#pragma once

#include "s3/calls/routes.h"
#include "s3/gateway.h"
#include "s3/protocol/form.h"

namespace lumeofs::s3 {

class Admission {
public:
    // It rewrites `request` to the form that handlers take.
    Admission(Gateway& gateway, Request& request) : gateway_(gateway), request_(request) {}

    Result<Body> admit();
    Result<Body> admit(const Form& form);
    Result<store::Store> open_store() const;  // after one of these has succeeded

    // For the log, also after a failure.
    const std::string& key_name() const { return key_.name; }
    const Route* route() const { return route_; }

private:
    Result<Body> admit_unsigned();
    Result<AccessKey> find_key(const std::string& id) const;
    void drop_ignored_headers();
    Status check_published(const store::Store& own) const;

    Gateway& gateway_;
    Request& request_;
    AccessKey key_{0, "-", ""};
    const Route* route_ = nullptr;
};

}  // namespace lumeofs::s3
