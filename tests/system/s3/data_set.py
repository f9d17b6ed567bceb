# SPDX-License-Identifier: Apache-2.0
"""data_set.py URL BUCKET: s3fs and zarr read a public bucket without credentials, for `current`."""
import sys
from pathlib import Path

import s3fs
import zarr

URL, BUCKET = sys.argv[1:]
ANONYMOUS = {"anon": True, "endpoint_url": URL}

group = zarr.create_group(f"mnt/buckets/{BUCKET}/set.zarr")
group.create_array("numbers", shape=(100,), chunks=(10,), dtype="int32")[:] = range(100)
found = zarr.open_group(f"s3://{BUCKET}/set.zarr", mode="r", storage_options=ANONYMOUS)
assert {name: list(array[:]) for name, array in found.arrays()} == {"numbers": list(range(100))}

files = s3fs.S3FileSystem(**ANONYMOUS)
assert files.exists(BUCKET) and files.exists(f"{BUCKET}/set.zarr")
assert not files.exists(f"{BUCKET}/other")
files.get(f"{BUCKET}/set.zarr", "fetched.zarr", recursive=True)
assert list(zarr.open_array("fetched.zarr/numbers")[:]) == list(range(100))
try:
    files.pipe_file(f"{BUCKET}/new", b"data")
    sys.exit("an anonymous client has written")
except PermissionError:
    assert not Path("mnt/buckets", BUCKET, "new").exists()
