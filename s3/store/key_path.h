// SPDX-License-Identifier: Apache-2.0
// KeyPath: the entries that a bucket and key led to at one moment, and the changes of the last one.
//
// Parent directories are created only when an object is complete. They are labelled implicit, and
// only such directories go with their last object. A PUT that loses its parent so starts over.
// Blocking; thread-compatible.
#pragma once

#include <string>
#include <vector>

#include "s3/store/files.h"
#include "s3/store/label.h"

namespace lumeofs::s3::store {

Status missing_bucket();
Status data_in_directory();
// For the result of a call on the connection's root. Its loss is final, and no race to retry.
Status explain_lost_root(const Status& status);
// `path` starts with a bucket.
Result<std::vector<FoundEntry>> find_from_root(const Connection& fs,
                                               const std::string& path,
                                               bool wants_data = false);
Result<FoundEntry> bucket_directory(const Connection& fs, const std::string& bucket);
Status for_each_bucket(const Connection& fs, const std::function<Status(const FoundEntry&)>& visit);
bool is_labelled_object(const FoundEntry& entry);
// `label` is the entry's own, or only its start.
ObjectInfo describe_entry(std::string key, const FoundEntry& entry, Label label);

using Lineage = std::vector<client::Attr>;  // of a bucket, the directories in it, and an object

enum class Parents : uint8_t { implicit, also_unlabelled };

class KeyPath {
public:
    // Asks nothing: call locate() next.
    static Result<KeyPath> parse(Connection fs,
                                 const std::string& bucket,
                                 const std::string& key,
                                 Visibility visibility = Visibility::inherited);
    Status locate(bool wants_data = false);

    bool is_directory_key() const { return key_.ends_with('/'); }
    const FoundEntry& bucket() const { return found_.front(); }
    const FoundEntry* entry() const;    // of any type; null if there is none
    Result<ObjectInfo> object() const;  // a directory is one if it is labelled so, or empty
    Lineage lineage() const;
    Result<uint32_t> file_mode() const;  // of a new version, before the umask
    // Of a directory in the bucket whose files have no more readers than the new version.
    Result<uint32_t> upload_mode() const;
    // The widest mode of a copy of `source`: 0777 unless it has fewer readers than a new object.
    Result<uint32_t> widest_mode_of_copy(const Lineage& source) const;
    // These two narrow file_mode(), unless the object is for everybody.
    void limit_mode(uint32_t widest) { widest_mode_ &= widest; }
    void limit_to_readers_of(const Lineage& source) { source_ = source; }
    Status check_put(const Condition& condition) const;

    // The following calls locate the key themselves.
    // An unnamed file with the group, ACL, policy and quotas of the object.
    Result<std::unique_ptr<OpenFile>> stage(const Condition& condition);
    // Errc::again: the guard of `change` may have changed.
    Result<ObjectInfo> publish(EntryChange change, Label label, const Condition& condition);
    Status remove(const Condition& condition);
    // After remove(): the key was an empty directory that was made through a mount.
    bool has_removed_unlabelled_directory() const { return has_removed_unlabelled_directory_; }
    Status remove_empty_parents(Parents which = Parents::implicit) const;

private:
    KeyPath(Connection fs, std::string key, std::vector<std::string> names)
        : fs_(std::move(fs)), key_(std::move(key)), names_(std::move(names)) {}

    std::string path(size_t depth) const;  // of so many names
    const FoundEntry& deepest_parent() const;
    Status check(const Condition& condition) const;
    Result<InodeId> make_parents();
    Result<client::Attr> try_publish(EntryChange change, const Condition& condition);
    Status try_remove(const Condition& condition);
    uint32_t mode_of_visibility() const;
    Result<uint32_t> mode_like_directories_of(const Lineage& source) const;
    Status check_public(const client::Attr& parent) const;

    Connection fs_;
    std::string key_;
    std::vector<std::string> names_;  // the bucket first
    std::vector<FoundEntry> found_;   // of the first names
    bool has_made_parent_ = false;
    bool has_removed_unlabelled_directory_ = false;
    Visibility visibility_ = Visibility::inherited;
    uint32_t widest_mode_ = 0777;
    Lineage source_;  // of a copy
};

}  // namespace lumeofs::s3::store
