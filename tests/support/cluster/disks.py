# SPDX-License-Identifier: Apache-2.0
"""Disks that can lose power: images with ext4, or with LUMEO_DISK_FS=xfs or btrfs."""

import fcntl
import os
import struct
from pathlib import Path

from .processes import opened, run, wait_until

FILE_SYSTEM = os.environ.get("LUMEO_DISK_FS", "ext4")
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


class ImageDisk:
    """Its loop device is released with its mount, so it needs a private mount namespace."""

    def __init__(self, name: str, mebibytes: int) -> None:
        self.image, self.path = Path(f"{name}.img").absolute(), Path(f"{name}.disk").absolute()
        self.data = self.path / "data"
        run("truncate", "-s", f"{mebibytes}M", self.image)
        run("mkfs." + FILE_SYSTEM, "-q", self.image)
        self.path.mkdir()
        self.plug()
        self.data.mkdir()

    def plug(self) -> None:
        if not self.is_plugged():
            # mount(8) would take the old device while anybody still sees it mounted.
            device = run("losetup", "--find", "--show", self.image).strip()
            # The inode tables of a new image are zeros already.
            options = ["-o", "noinit_itable"] if FILE_SYSTEM == "ext4" else []
            run("mount", *options, device, self.path)
            run("losetup", "--detach", device)  # takes effect when it is unmounted

    def is_plugged(self) -> bool:
        """XFS refuses `stat` after a power failure, so this reads the mount table."""
        return f" {self.path} " in Path("/proc/self/mountinfo").read_text()

    def unplug(self) -> None:
        def is_unmounted() -> bool:
            run("umount", self.path, check=False)
            return not self.is_plugged()

        wait_until(is_unmounted, f"the unmount of {self.path}", 60)

    def lose_power(self) -> None:
        """Discards all that is not synced. The disk works again after `unplug` and `plug`."""
        with opened(self.path) as directory:
            fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
