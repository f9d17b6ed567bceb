// SPDX-License-Identifier: Apache-2.0
// Preloaded, it makes OpenSSL refuse a list of groups with $MISSING_GROUP, as a FIPS provider does.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

long SSL_CTX_ctrl(SSL_CTX* context, int command, long number, void* pointer) {
    const char* missing = getenv("MISSING_GROUP");
    // OpenSSL 3.5 sets its default list through this call, with each group marked optional by '?'.
    if (command == SSL_CTRL_SET_GROUPS_LIST && missing && strstr(pointer, missing) &&
        !strchr(pointer, '?'))
        return 0;
    long (*real)(SSL_CTX*, int, long, void*) = dlsym(RTLD_NEXT, "SSL_CTX_ctrl");
    return real(context, command, number, pointer);
}
