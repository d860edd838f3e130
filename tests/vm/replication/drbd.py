"""One copy of a replicated volume: ext4 on DRBD on a loop device on a sparse image."""

import contextlib

from guest import DATA

MOUNT = "/mnt"
IMAGE, METADATA = f"{DATA}/image", f"{DATA}/metadata"
IMAGE_BYTES = 192 << 20
DRBDMETA = "drbdmeta --force 0 v08 /dev/loop1 flex-external"
FENCING = "resource-and-stonith"
DISK_OPTIONS = (
    "--on-io-error=detach --rs-discard-granularity=1048576 --discard-zeroes-if-aligned=yes --al-extents=67 "
    "--c-plan-ahead=10 --c-fill-target=2M --c-max-rate=200M --resync-rate=4M --c-min-rate=0"
)
# The timeouts are longer than on real servers, so that a busy host does not break the link.
NET_OPTIONS = (
    "--protocol=C --timeout=100 --ping-int=3 --ping-timeout=50 --connect-int=3 --ko-count=6 "
    "--max-buffers=8000 --socket-check-timeout=2 --cram-hmac-alg=sha256 --shared-secret=test"
)


@contextlib.contextmanager
def repeated_fsync(guest, path):
    """Fails if an fsync hangs. With barriers, each is an empty flush, which DRBD loses when it freezes."""
    loop = f'open F, "{path}" or die; open G, ">/run/flushing"; F->sync while -e "/run/flushing"'
    guest.sh(f"touch {path}; sync {path}")
    guest.sh(f"for _ in 1 2 3; do perl -MIO::Handle -e '{loop}' &>/dev/null & done")
    guest.wait("test -e /run/flushing")
    guest.sh("renice 10 $(pgrep perl)")
    yield
    guest.wait("rm -f /run/flushing; ! pgrep perl", timeout=60)


class Replica:
    def __init__(self, guest, peer):
        self.guest = guest
        self._endpoints = f"{guest.address}:7700 {peer.address}:7700"

    def create(self):
        self.guest.sh(f"truncate --size {IMAGE_BYTES} {IMAGE}; fallocate --length 1M {METADATA}; sync")
        self._set_up_devices()
        self.guest.sh(f"{DRBDMETA} create-md")

    def boot(self):
        self.guest.power_on()
        self._set_up_devices()

    def repair_disk(self):
        """Ends a disk's failure. Its file system has aborted its journal, and must be mounted again."""
        self.guest.sh(f"drbdsetup down r0; losetup --detach-all; umount {DATA}")
        self.guest.disk.failing = False
        self.guest.sh(f"e2fsck -p /dev/vdb || [ $? -eq 1 ]; mount -o noatime /dev/vdb {DATA}")
        self._set_up_devices()

    def _set_up_devices(self):
        # The default helper, an unconfigured drbdadm, would veto each sync.
        self.guest.sh(f"""
            modprobe drbd usermode_helper=/bin/true
            losetup --direct-io=on /dev/loop0 {IMAGE}
            losetup --direct-io=on /dev/loop1 {METADATA}""")

    def attach(self, fencing=FENCING):
        self.guest.sh(f"""
            chattr -S {IMAGE}
            drbdsetup new-resource r0
            drbdsetup new-minor r0 0 0
            {DRBDMETA} apply-al
            drbdsetup attach 0 /dev/loop0 /dev/loop1 flexible --fencing={fencing} {DISK_OPTIONS}""")

    def attach_as_up_to_date(self):
        """Forcing a merely Consistent disk to be primary rotates its UUID, which looks like a split brain."""
        self.attach(fencing="dont-care")
        self.guest.sh(f"drbdsetup disk-options 0 --fencing={FENCING}")

    def connect(self):
        self.guest.sh(f"drbdsetup connect r0 {self._endpoints} {NET_OPTIONS}")

    def disconnect(self):
        # Without --force, the standby becomes Outdated, and the primary does not freeze.
        self.guest.sh(f"drbdsetup disconnect {self._endpoints} --force=yes || grep cs:StandAlone /proc/drbd")

    def format(self, content):
        """Creates the file system on a connected pair of empty images, which need no first sync."""
        self.wait_for("cs:Connected")
        self.guest.sh("drbdsetup new-current-uuid 0 --clear-bitmap=yes")
        self.wait_until_in_sync()
        self.guest.sh(f"""
            drbdsetup primary 0
            mkfs.ext4 -q -b 4096 -J size=16 -E assume_storage_prezeroed=1,nodiscard -d {content} /dev/drbd0
        """)

    def passes_promotion_check(self):
        """Disconnects a standby. Only a disk that stayed attached is UpToDate, and has every write."""
        self.disconnect()
        if not self._is_up_to_date():
            return False
        self.guest.sh("sync /dev/loop0 /dev/loop1")
        return True

    def promote(self, write_through=True):
        assert self._is_up_to_date(), "--force would accept stale data"
        # Without dirsync, SQLite loses its last commit: it does not sync the deletion of its journal.
        options = "noatime,dirsync,noinit_itable"
        if write_through:
            self.guest.sh(f"chattr +S {IMAGE}; sync {IMAGE}")
            options += ",barrier=0"
        self.guest.sh(f"drbdsetup primary 0 --force=yes; mount -o {options} /dev/drbd0 {MOUNT}")

    def demote(self):
        self.guest.sh(f"umount {MOUNT}; drbdsetup secondary 0")
        self.disconnect()

    def continue_alone(self):
        self.disconnect()
        self.guest.sh("drbdsetup resume-io 0")

    def abandon_writes(self):
        """Thaws a frozen primary without its disk. Pending writes report success: kill the writers first."""
        self.disconnect()
        self.guest.sh("drbdsetup detach 0 --force=yes; drbdsetup resume-io 0")

    def tear_down(self):
        self.guest.sh(f"umount {MOUNT}; drbdsetup down r0")

    def invalidate(self):
        """Makes the next sync a full one."""
        self.guest.sh("drbdsetup invalidate 0")

    def current_uuid(self):
        # The lowest bit is the role.
        return int(self.guest.sh("drbdsetup get-gi 0").split(":")[0], 16) | 1

    def export_image(self):
        copy = self.guest.export(IMAGE)
        assert copy.stat().st_size == IMAGE_BYTES
        return copy

    def _is_up_to_date(self):
        return self.guest.sh("drbdsetup dstate 0").startswith("UpToDate/")

    def wait_until_frozen(self):
        self.guest.wait("drbdsetup events2 --now r0 | grep suspended:fencing")

    def wait_until_in_sync(self):
        self.wait_for("cs:Connected .* ds:UpToDate/UpToDate")

    def wait_for(self, pattern):
        self.guest.wait(f"grep '{pattern}' /proc/drbd")
