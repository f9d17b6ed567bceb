# SPDX-License-Identifier: Apache-2.0
# cmake -DOUT=FILE.cc -DFILES=LIST -P embed.cmake: text files as web_files() of http/dashboard.h.
file(WRITE ${OUT} "#include \"http/dashboard.h\"\n"
    "std::span<const lumeofs::http::WebFile> lumeofs::http::web_files() {\n"
    "static const WebFile kFiles[] = {\n")
foreach(path ${FILES})
    get_filename_component(name ${path} NAME)
    file(READ ${path} text)
    file(APPEND ${OUT} "{\"${name}\", R\"embedded(${text})embedded\"},\n")
endforeach()
file(APPEND ${OUT} "};\nreturn kFiles;\n}\n")
