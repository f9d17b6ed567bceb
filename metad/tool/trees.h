// SPDX-License-Identifier: Apache-2.0
// A tree of an image: listed, or copied into a local folder.
//
// A copy never takes the place of anything. A file of which data is gone is left out, not filled
// with zeros. Each such file is printed, and each whose data may be newer than the image.
// Blocking; single-thread: main.
#pragma once

#include "metad/tool/image.h"
#include "metad/tool/remains.h"

namespace lumeofs::metad::tool {

// A line for each: inode, mode, owner, group, size, mtime, path.
Status dump_tree(Image& image, const std::string& path);
// As `cp -a PATH DIR` would. Errc::nodata: some files were left out.
Status extract_tree(Image& image,
                    Remains& remains,
                    const std::string& path,
                    const std::string& dir);

}  // namespace lumeofs::metad::tool
