# SPDX-License-Identifier: Apache-2.0
"""The search for leaked secrets finds each spelling, also among zeros and across its pieces."""
import base64

import leaks
import pytest

RAW = bytes(range(200, 232))
SPELLINGS = [RAW, RAW.hex().encode(), base64.urlsafe_b64encode(RAW).rstrip(b"=")]
UNKNOWN_TOKEN = b"lfs1.client.1.2." + b"a" * 22 + b"." + b"b" * 43


@pytest.mark.parametrize("secret", SPELLINGS + [UNKNOWN_TOKEN])
def test_a_secret_is_found(tmp_path, secret):
    path, zeros = tmp_path / "data", bytes(2 * leaks.PIECE - 10)
    path.write_bytes(zeros + secret + zeros)
    assert leaks.holds(str(path), SPELLINGS)
    path.write_bytes(zeros + secret[:-1] + zeros)
    assert not leaks.holds(str(path), SPELLINGS)
