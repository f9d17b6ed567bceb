/* SPDX-License-Identifier: Apache-2.0
 * Copies a tree into a LumeoFS cluster or out of it, without a mount: directories, files and
 * symbolic links, with their permissions and times of modification. TO must not exist.
 *
 *     cc copy_tree.c -o copy_tree $(pkg-config --cflags --libs lumeofs)
 *     ./copy_tree h1,h2,h3 in /usr/share/doc /doc
 *
 * Nothing here knows of failures in the cluster: calls wait while a new leader is elected. */
#define _POSIX_C_SOURCE 200809L
#define _FILE_OFFSET_BITS 64
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <lumeofs.h>

#define NANOS 1000000000
#define PAGE_ENTRIES 64

static lumeofs_fs fs;
static char buffer[1 << 20];

static void fail(const char* path, const char* why) {
    fprintf(stderr, "copy_tree: %s: %s\n", path, why);
    /* Else others would wait for this program's files until its leases have run out. */
    if (fs > 0) lumeofs_disconnect(fs);
    exit(1);
}

/* Each passes on the result of a call that has worked. */
static int64_t remote(int64_t result, const char* path) {
    if (result < 0) fail(path, lumeofs_last_error());
    return result;
}
static int64_t local(int64_t result, const char* path) {
    if (result < 0) fail(path, strerror(errno));
    return result;
}

typedef void copier(const char* from, const char* to);

static void copy_child(copier* copy, const char* from, const char* to, const char* name) {
    char child_from[PATH_MAX], child_to[PATH_MAX];
    if (snprintf(child_from, PATH_MAX, "%s/%s", from, name) >= PATH_MAX ||
        snprintf(child_to, PATH_MAX, "%s/%s", to, name) >= PATH_MAX)
        fail(name, strerror(ENAMETOOLONG));
    copy(child_from, child_to);
}

static void file_in(const char* from, const char* to) {
    const int fd = (int)local(open(from, O_RDONLY), from);
    const lumeofs_file file = remote(lumeofs_open(fs, to, O_WRONLY | O_CREAT | O_EXCL, 0600), to);
    uint64_t offset = 0;
    size_t size;
    while ((size = (size_t)local(read(fd, buffer, sizeof buffer), from)) > 0) {
        remote(lumeofs_write(fs, file, buffer, size, offset), to);
        offset += size;
    }
    remote(lumeofs_close(fs, file), to); /* now it is durable */
    close(fd);
}

static void file_out(const char* from, const char* to) {
    const lumeofs_file file = remote(lumeofs_open(fs, from, O_RDONLY, 0), from);
    const int fd = (int)local(open(to, O_WRONLY | O_CREAT | O_EXCL, 0600), to);
    uint64_t offset = 0;
    int64_t size, at;
    while ((size = remote(lumeofs_read(fs, file, buffer, sizeof buffer, offset), from)) > 0) {
        for (at = 0; at < size;) at += local(write(fd, buffer + at, (size_t)(size - at)), to);
        offset += (uint64_t)size;
    }
    local(close(fd), to);
    remote(lumeofs_close(fs, file), from);
}

static void copy_in(const char* from, const char* to) {
    struct stat info;
    struct lumeofs_attr attr = {0};
    int set = LUMEOFS_SET_MODE | LUMEOFS_SET_MTIME;
    local(lstat(from, &info), from);
    if (S_ISDIR(info.st_mode)) {
        const struct dirent* entry;
        DIR* directory = opendir(from);
        if (directory == NULL) fail(from, strerror(errno));
        remote(lumeofs_mkdir(fs, to, 0700), to);
        while (errno = 0, (entry = readdir(directory)) != NULL) {
            if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
                copy_child(copy_in, from, to, entry->d_name);
        }
        if (errno != 0) fail(from, strerror(errno));
        closedir(directory);
    } else if (S_ISLNK(info.st_mode)) {
        buffer[local(readlink(from, buffer, PATH_MAX), from)] = '\0';
        remote(lumeofs_symlink(fs, buffer, to), to);
        set = LUMEOFS_NOFOLLOW | LUMEOFS_SET_MTIME;
    } else if (S_ISREG(info.st_mode)) {
        file_in(from, to);
    } else {
        fail(from, "is no file, directory or symbolic link");
    }
    attr.mode = info.st_mode & 0777;
    attr.mtime_ns = (int64_t)info.st_mtim.tv_sec * NANOS + info.st_mtim.tv_nsec;
    remote(lumeofs_setattr(fs, to, set, &attr), to);
    puts(to);
}

static void copy_out(const char* from, const char* to) {
    struct lumeofs_attr attr;
    struct timespec times[2] = {{0, UTIME_OMIT}, {0, 0}};
    remote(lumeofs_stat(fs, from, LUMEOFS_NOFOLLOW, &attr), from);
    if (S_ISDIR(attr.mode)) {
        struct lumeofs_entry* page = malloc(PAGE_ENTRIES * sizeof *page);
        uint64_t cursor = 0;
        int64_t count, i;
        local(page ? mkdir(to, 0700) : -1, to);
        while ((count = remote(lumeofs_list(fs, from, &cursor, page, PAGE_ENTRIES), from)) > 0) {
            for (i = 0; i < count; ++i) copy_child(copy_out, from, to, page[i].name);
        }
        free(page);
    } else if (S_ISLNK(attr.mode)) {
        remote(lumeofs_readlink(fs, from, buffer, sizeof buffer), from);
        local(symlink(buffer, to), to);
    } else {
        file_out(from, to);
    }
    if (!S_ISLNK(attr.mode)) local(chmod(to, attr.mode & 0777), to);
    times[1].tv_nsec = (attr.mtime_ns % NANOS + NANOS) % NANOS;
    times[1].tv_sec = (attr.mtime_ns - times[1].tv_nsec) / NANOS;
    local(utimensat(AT_FDCWD, to, times, AT_SYMLINK_NOFOLLOW), to);
    puts(to);
}

int main(int argc, char** argv) {
    if (argc < 5 || argc > 6 || (strcmp(argv[2], "in") != 0 && strcmp(argv[2], "out") != 0)) {
        fputs("usage: copy_tree HOST[,HOST...][:/PATH] in|out FROM TO [KEY_FILE]\n", stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    fs = remote(lumeofs_connect(argv[1], argc == 6 ? argv[5] : NULL, NULL), argv[1]);
    (strcmp(argv[2], "in") == 0 ? copy_in : copy_out)(argv[3], argv[4]);
    if (lumeofs_disconnect(fs) == 0) return 0;
    fs = 0;
    fail(argv[1], lumeofs_last_error());
    return 1;
}
