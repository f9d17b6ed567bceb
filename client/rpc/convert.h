// SPDX-License-Identifier: Apache-2.0
// Messages from and to the values of types.h. Pure.
#pragma once

#include "client/base/types.h"
#include "client/rpc/meta_client.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

Attr to_attr(const wire::AttrT& wire);
// The fields that both have.
void put_attr(const Attr& attr, wire::AttrT* into);
std::unique_ptr<wire::CallerT> to_wire(const Caller& caller);
wire::SetAttrT to_wire(InodeId ino, const SetAttrs& attrs);

// The part of an answer that an operation wants, or why there is none.
Result<Attr> attr_of(const MetaAnswer& answer);
Result<Bytes> data_of(const MetaAnswer& answer);

// Errc::io if an open with these flags would show a file whose writer has not delivered its data.
Status check_complete(const wire::AttrT* opened, uint32_t flags);

}  // namespace lumeofs::client
