// SPDX-License-Identifier: Apache-2.0
// Store: S3's buckets and objects as directories and files, with the rights of one connection.
// It keeps no state outside the cluster, so any number of gateways can serve the same buckets.
// Blocking; thread-safe. A reader or writer belongs to one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "s3/store/idle_uploads.h"
#include "s3/store/session.h"
#include "s3/store/types.h"

namespace lumeofs::s3::store {

// Reads one version of an object, even if a PUT or DELETE replaces it meanwhile.
class ObjectReader {
public:
    virtual ~ObjectReader() = default;
    virtual const ObjectInfo& info() const = 0;
    // Short only at the end of the object. Errc::again: a POSIX writer has changed the file.
    virtual Result<client::ReadData> read(uint64_t offset, uint64_t length) = 0;
};

// Receives an object or a part. Nothing is visible before commit(); destruction abandons it.
class ObjectWriter {
public:
    virtual ~ObjectWriter() = default;
    // Copies pieces of any size. It waits while the write buffers are full.
    virtual Status append(View data) = 0;
    // From now on, `observer` gets the write buffers in order, each of up to 1 MiB.
    // Requires: the size exceeds kInlineMax.
    virtual void observe(std::function<void(const Buffer&)> observer) = 0;
    // Durable and atomic. Errc::inval unless exactly the announced size was appended.
    virtual Result<ObjectInfo> commit(const std::string& etag, const Headers& headers) = 0;
};

// Sets the ETag and changes the headers of a completed upload, or refuses it. `object` arrives with
// the headers of start_upload(); `parts` are the chosen ones, as they are stored.
using DescribeObject =
    std::function<Status(const std::vector<PartInfo>& parts, ObjectInfo* object)>;

class Store {
public:
    // `visibility` applies to the objects and uploads that it creates.
    explicit Store(Connection connection, Visibility visibility = Visibility::inherited);

    Result<std::vector<BucketInfo>> list_buckets() const;  // that the user may list
    Result<BucketInfo> find_bucket(const std::string& bucket) const;
    // Whether `other`, a connection to one bucket, has the directory that `bucket` has here.
    Result<bool> shares_bucket(const std::string& bucket, const Connection& other) const;
    // Only its owner has access, and the users and groups of a default ACL.
    Status create_bucket(const std::string& bucket) const;
    Status remove_bucket(const std::string& bucket) const;

    Result<ObjectInfo> head(const std::string& bucket, const std::string& key) const;
    Result<std::unique_ptr<ObjectReader>> open(const std::string& bucket,
                                               const std::string& key) const;
    // A key that ends with '/' is a directory, and must have size 0.
    Result<std::unique_ptr<ObjectWriter>> put(const std::string& bucket,
                                              const std::string& key,
                                              uint64_t size,
                                              const Condition& condition) const;
    // The same for an object of unknown size. Its writer cannot be observed.
    Result<std::unique_ptr<ObjectWriter>> put_at_most(const std::string& bucket,
                                                      const std::string& key,
                                                      uint64_t size_max) const;
    // Keeps the ETag, and shares the data where it can. The copy's mode admits no more readers than
    // the source's. Requires: open() of this connection.
    Result<ObjectInfo> copy(ObjectReader& source,
                            const std::string& bucket,
                            const std::string& key,
                            const Headers& headers,
                            const Condition& condition) const;
    // A missing object is no error.
    Status remove(const std::string& bucket,
                  const std::string& key,
                  const Condition& condition) const;
    // The same in parallel, with a result for each.
    std::vector<Status> remove_all(const std::string& bucket,
                                   const std::vector<Removal>& removals) const;
    // Replaces kTagsHeader, or removes it if `tags` is empty. The ETag and the time stay.
    Status set_tags(const std::string& bucket,
                    const std::string& key,
                    const std::string& tags) const;
    Result<ObjectList> list(const std::string& bucket, const ListRequest& request) const;

    // Returns the upload's id.
    Result<std::string> start_upload(const std::string& bucket,
                                     const std::string& key,
                                     const Headers& headers) const;
    // To copy a part, append what `source` returns: its ETag needs the data anyway.
    Result<std::unique_ptr<ObjectWriter>> put_part(const UploadName& upload,
                                                   uint32_t number,
                                                   uint64_t size,
                                                   const ObjectReader* source = nullptr) const;
    Result<PartList> list_parts(const UploadName& upload, uint32_t after, uint32_t limit) const;
    // `parts` have a number and an ETag. A repeat succeeds while the object is unchanged.
    Result<ObjectInfo> complete_upload(const UploadName& upload,
                                       const std::vector<PartInfo>& parts,
                                       const Condition& condition,
                                       const DescribeObject& describe) const;
    Status abort_upload(const UploadName& upload) const;
    Result<UploadList> list_uploads(const std::string& bucket,
                                    const ListRequest& request,
                                    const std::string& after_id) const;
    // Aborts the uploads of all buckets that are abandoned, and counts them.
    Result<uint64_t> expire_uploads(IdleUploads& idle) const;

private:
    Connection connection_;
    Visibility visibility_;
};

}  // namespace lumeofs::s3::store
