# SPDX-License-Identifier: Apache-2.0
lumeo_room(s3_protocol s3/protocol LINKS lumeo_base OpenSSL::Crypto ${EXPAT_LIBRARY} ${ISAL_LIBRARY})
lumeo_room(s3_store s3/store LINKS lumeo_remote)
lumeo_room(s3 s3 LAYERS calls keys LINKS lumeo_s3_protocol lumeo_s3_store lumeo_http lumeo_config)

add_executable(lumeofs-s3 main.cc)
target_link_libraries(lumeofs-s3 PRIVATE lumeo_s3)
if(NOT LUMEO_SANITIZE)
    target_link_libraries(lumeofs-s3 PRIVATE ${TCMALLOC_LIBRARY})
endif()
