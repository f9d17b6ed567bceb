# SPDX-License-Identifier: Apache-2.0
# awk -v out=PREFIX -f split.awk HEADER: splits a header from flatc into three; see README.md.
# A definition that no pattern matches stays with the types, which only costs compile time.
BEGIN {
    target = types = out "_generated.h"
    packing = out "_packing_generated.h"
    copying = out "_copying_generated.h"
    name = types
    sub(/.*\//, "", name)
    opening = "#pragma once\n#include \"" name "\"\nnamespace lumeofs::wire {"
    print opening > packing
    print opening > copying
}

/^inline .*(UnPack|_rehasher|Direct\($)/ { target = packing }

/^inline ([A-Za-z0-9]+(T|Union)::|.*T::operator=|void .*Union::Reset)/ {
    target = copying
    sub(/^inline /, "")
}

{ print > target }

$0 == "}" { target = types }

END {
    print "}" > packing
    print "}" > copying
}
