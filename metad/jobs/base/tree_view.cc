// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/base/tree_view.h"

#include <sys/stat.h>

#include <algorithm>

namespace lumeofs::metad {
namespace {

std::optional<wire::AttrT> named_attr_of(const wire::MetaReplyT& reply) {
    if (reply.errc != 0 || !reply.attr || reply.attr->nlink == 0) return std::nullopt;
    return *reply.attr;
}

void append_number(Bytes* out, uint64_t number) {
    out->resize(out->size() + sizeof number);
    put_le(&(*out)[out->size() - sizeof number], number);
}

}  // namespace

template <typename Op>
wire::MetaReplyT TreeView::ask(Op op) const {
    wire::QueryT query;
    query.view = view_;
    query.op.Set(std::move(op));
    return files_.query(query);
}

std::optional<wire::AttrT> TreeView::attr(InodeId ino) const {
    wire::GetAttrT op;
    op.ino = ino.value;
    return named_attr_of(ask(op));
}

std::optional<wire::AttrT> TreeView::child(InodeId dir, const std::string& name) const {
    wire::LookupT op;
    op.parent = dir.value;
    op.name = name;
    return named_attr_of(ask(op));
}

wire::MetaReplyT TreeView::page(InodeId dir, uint64_t cookie) const {
    wire::ReadDirT op;
    op.ino = dir.value;
    op.cookie = cookie;
    op.max_bytes = 4096;
    return ask(op);
}

std::string TreeView::link_target(InodeId ino) const {
    wire::ReadLinkT op;
    op.ino = ino.value;
    return std::string(as_text(ask(op).data));
}

Bytes TreeView::xattrs(InodeId ino) const {
    wire::ListXattrT list;
    list.ino = ino.value;
    const Bytes names = ask(list).data;
    Bytes all = names;
    wire::GetXattrT get;
    get.ino = ino.value;
    for (size_t at = 0; at < names.size(); at += get.name.size() + 1) {
        get.name = reinterpret_cast<const char*>(&names[at]);
        const Bytes value = ask(get).data;
        append_number(&all, value.size());
        all.insert(all.end(), value.begin(), value.end());
    }
    return all;
}

std::optional<Bytes> TreeView::contents(const wire::AttrT& file) const {
    if (S_ISLNK(file.mode)) {
        const std::string target = link_target(InodeId{file.ino});
        return Bytes(target.begin(), target.end());
    }
    if (!S_ISREG(file.mode)) return Bytes();
    wire::GetLayoutT op;
    op.ino = file.ino;
    op.count = static_cast<uint32_t>((file.size + kChunkSize - 1) / kChunkSize);
    wire::MetaReplyT layout = ask(op);
    if (layout.errc != 0 || layout.next_index != 0) return std::nullopt;
    if (file.is_inline) return layout.data;
    Bytes pieces;
    for (const auto& grant : layout.grants) {
        append_number(&pieces, grant->index);
        append_number(&pieces, grant->chunk);
        append_number(&pieces, std::min(grant->valid_to, file.size - grant->index * kChunkSize));
    }
    return pieces;
}

}  // namespace lumeofs::metad
