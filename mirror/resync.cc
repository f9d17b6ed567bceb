// SPDX-License-Identifier: Apache-2.0
#include "mirror/resync.h"

namespace lumeofs::mirror {
namespace {

// A transfer that resumes here gets an empty page from the source.
std::unique_ptr<wire::MirrorWalkT> ended_walk() {
    auto walk = std::make_unique<wire::MirrorWalkT>();
    walk->keep = 1;
    return walk;
}

template <typename Row>
Row& append_row(std::vector<std::unique_ptr<Row>>& rows) {
    return *rows.emplace_back(std::make_unique<Row>());
}

}  // namespace

void Resync::add_target(const wire::MirrorPageT& page) {
    for (const auto& inode : page.inodes) {
        if (!inode->attr) continue;
        inodes_[inode->attr->ino] = {inode->attr->mode, inode->has_data};
        surplus_inodes_.insert(inode->attr->ino);
    }
    for (const auto& name : page.names)
        names_[{name->parent, name->cookie, name->name, name->ino}] = false;
    for (const auto& piece : page.pieces) pieces_[{piece->ino, piece->index}] = false;
    for (const auto& xattr : page.xattrs) surplus_xattrs_.emplace(xattr->ino, xattr->name);
}

void Resync::add_source(const wire::MirrorPageT& page) {
    for (const auto& inode : page.inodes) {
        if (inode->attr) surplus_inodes_.erase(inode->attr->ino);
    }
    for (const auto& name : page.names) {
        const auto found = names_.find({name->parent, name->cookie, name->name, name->ino});
        if (found != names_.end()) found->second = true;
    }
    for (const auto& piece : page.pieces) {
        const auto found = pieces_.find({piece->ino, piece->index});
        if (found != pieces_.end()) found->second = true;
    }
    for (const auto& xattr : page.xattrs) surplus_xattrs_.erase({xattr->ino, xattr->name});
}

void Resync::adapt(wire::MirrorPageT& page) const {
    for (const auto& inode : page.inodes) {
        const auto found = inode->attr ? inodes_.find(inode->attr->ino) : inodes_.end();
        if (found != inodes_.end()) inode->has_data |= found->second.has_data;
    }
    std::erase_if(page.names, [this](const auto& name) {
        return names_.contains({name->parent, name->cookie, name->name, name->ino});
    });
    for (const auto& piece : page.pieces)
        piece->had_some = pieces_.contains({piece->ino, piece->index});
    if (!page.rest) page.rest = ended_walk();
}

// Pieces and xattrs of a surplus inode go with it, so the inodes come last.
wire::MirrorPageT Resync::next_removals() {
    wire::MirrorPageT page;
    while (wire::rows_of(page) < wire::kMirrorRowsPerPage &&
           page.pieces.size() < wire::kMirrorPiecesPerPage) {
        if (!pieces_.empty()) {
            const auto piece = pieces_.extract(pieces_.begin());
            if (piece.mapped() || surplus_inodes_.contains(piece.key().first)) continue;
            wire::MirrorPieceT& hole = append_row(page.pieces);
            std::tie(hole.ino, hole.index) = piece.key();
        } else if (!surplus_xattrs_.empty()) {
            const auto xattr = surplus_xattrs_.extract(surplus_xattrs_.begin());
            if (surplus_inodes_.contains(xattr.value().first)) continue;
            wire::MirrorXattrT& gone = append_row(page.xattrs);
            std::tie(gone.ino, gone.name) = xattr.value();
            gone.is_gone = true;
        } else if (!names_.empty()) {
            const auto name = names_.extract(names_.begin());
            if (name.mapped()) continue;
            wire::MirrorNameT& gone = append_row(page.names);
            std::tie(gone.parent, gone.cookie, gone.old_name, gone.old_ino) = name.key();
        } else if (!surplus_inodes_.empty()) {
            auto attr = std::make_unique<wire::AttrT>();
            attr->ino = surplus_inodes_.extract(surplus_inodes_.begin()).value();
            attr->mode = inodes_.at(attr->ino).mode;
            attr->nlink = 0;
            append_row(page.inodes).attr = std::move(attr);
        } else {
            return page;
        }
    }
    page.rest = ended_walk();
    return page;
}

}  // namespace lumeofs::mirror
