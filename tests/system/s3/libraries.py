# SPDX-License-Identifier: Apache-2.0
"""libraries.py URL BUCKET: boto3, s3fs and pyarrow, for `current`."""
import os
import sys
from pathlib import Path
from urllib.request import urlopen

import boto3
import pyarrow
import pyarrow.fs
import s3fs

URL, BUCKET = sys.argv[1:]
KEY, SECRET = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
LARGE, MOUNTED = Path("tree/large").read_bytes(), Path("mnt/buckets", BUCKET)

s3 = boto3.client("s3", endpoint_url=URL, aws_access_key_id=KEY, aws_secret_access_key=SECRET)
s3.upload_file("tree/large", BUCKET, "boto", {"Tagging": "a=b"})
s3.copy({"Bucket": BUCKET, "Key": "boto"}, BUCKET, "copy")
with urlopen(s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": "copy"})) as answer:
    assert answer.read() == LARGE
assert s3.get_object_tagging(Bucket=BUCKET, Key="boto")["TagSet"] == [{"Key": "a", "Value": "b"}]
for algorithm in "SHA512", "CRC32":
    s3.put_object(Bucket=BUCKET, Key="summed", Body=b"data", ChecksumAlgorithm=algorithm)
    found = s3.get_object_attributes(Bucket=BUCKET, Key="summed", ObjectAttributes=["Checksum"])
    assert "Checksum" + algorithm in found["Checksum"]

files = s3fs.S3FileSystem(endpoint_url=URL, key=KEY, secret=SECRET)
files.put("tree", f"{BUCKET}/tree", recursive=True)
assert files.cat(f"{BUCKET}/tree/large") == LARGE
assert not files.exists(f"{BUCKET}/a//b")
try:
    files.pipe_file(f"{BUCKET}/tree/large", b"other", mode="create")
    sys.exit("an existing object was replaced")
except FileExistsError:
    files.rm(f"{BUCKET}/tree", recursive=True)
assert not (MOUNTED / "tree").exists()

arrow = pyarrow.fs.S3FileSystem(endpoint_override=URL, access_key=KEY, secret_key=SECRET,
                                region="us-east-1")
table = pyarrow.table({"number": range(1000)})
arrow.create_dir(f"{BUCKET}/lake/day=1")
with arrow.open_output_stream(f"{BUCKET}/lake/day=1/new") as stream:
    with pyarrow.ipc.new_file(stream, table.schema) as writer:
        writer.write(table)
arrow.move(f"{BUCKET}/lake/day=1/new", f"{BUCKET}/lake/day=1/part")
assert pyarrow.ipc.open_file(arrow.open_input_file(f"{BUCKET}/lake/day=1/part")).read_all() == table
arrow.delete_dir(f"{BUCKET}/lake")
assert not (MOUNTED / "lake").exists()
