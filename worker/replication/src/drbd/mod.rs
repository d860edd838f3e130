//! The commands of DRBD 8.4. They need no configuration file. All functions block.

pub(crate) mod probe;
pub(crate) mod status;

use crate::tools::{cannot, command, output, run};
use replication_core::{group::GroupId, pair::Uuids};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddrV4},
    ops::Range,
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// The major number of all DRBD devices.
pub(crate) const MAJOR: u32 = 147;
/// The minor numbers of Shoal's devices.
pub(crate) const MINORS: Range<u32> = 7000..8000;

const RESIZE_TIMEOUT: Duration = Duration::from_secs(10);
/// A sync keeps 2 MiB in flight, because application writes queue behind it. A delay target would stall it whenever a round trip takes
/// longer than that target. `resync-rate` is only its initial rate. It skips zeros in whole units of the discard granularity.
const DISK_OPTIONS: &str = "--on-io-error=detach --rs-discard-granularity=65536 --discard-zeroes-if-aligned=yes \
    --c-plan-ahead=10 --c-fill-target=2M --c-max-rate=200M --resync-rate=4M --c-min-rate=0";
/// Freezes a primary that loses its peer.
const FENCING: &str = "--fencing=resource-and-stonith";
/// A silent peer is lost after 4 s, and one that completes no write after 14 s. Timeouts are in tenths of a second. The default
/// `max-buffers` limits a sync to 37 MB/s. Half of it, in pages, must be a multiple of the discard granularity: unaligned
/// requests transfer zeros.
const NET_OPTIONS: &str = "--protocol=C --ping-int=2 --ping-timeout=20 --timeout=20 --ko-count=7 --connect-int=1 \
    --socket-check-timeout=2 --max-buffers=8192 --verify-alg=sha256";
/// Closes the loopback ports to other users. The kernel's own sockets have no owner, and match no UID.
const FIREWALL: &str = "add table ip shoal-replication; flush table ip shoal-replication; \
    add chain ip shoal-replication output { type filter hook output priority 0; }; \
    add rule ip shoal-replication output ip daddr 127.77.0.0/16 tcp dport 777-778 meta skuid != 0 drop";

/// The DRBD resource of a group on this node, which has one device.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Resource {
    pub group: GroupId,
    pub minor: u32,
}

impl Resource {
    pub fn path(self) -> String {
        format!("/dev/drbd{}", self.minor)
    }

    /// Returns the address on which DRBD listens. Only root can bind its port, or that of the relay.
    pub fn local_addr(self) -> SocketAddrV4 {
        let [.., high, low] = self.minor.to_be_bytes();
        SocketAddrV4::new(Ipv4Addr::new(127, 77, high, low), 777)
    }

    /// Returns the address to which DRBD connects.
    pub fn relay_addr(self) -> SocketAddrV4 {
        SocketAddrV4::new(*self.local_addr().ip(), 778)
    }

    pub fn status(self) -> io::Result<status::Status> {
        Ok(status::read()?.remove(&self.minor).unwrap_or_default())
    }

    pub fn size_bytes(self) -> io::Result<u64> {
        let sectors = fs::read_to_string(format!("/sys/block/drbd{}/size", self.minor))?;
        Ok(sectors.trim().parse::<u64>().map_err(io::Error::other)? * 512)
    }

    pub fn uuids(self) -> io::Result<Uuids> {
        let text = output(&mut command(&format!("drbdsetup get-gi {}", self.minor)))?;
        status::parse_uuids(&text)
            .ok_or_else(|| io::Error::other(format!("`drbdsetup get-gi` printed {text:?}")))
    }

    pub fn create_metadata(self, metadata: &Path) -> io::Result<()> {
        load_module(metadata)?;
        self.meta(&Loop::open(metadata)?, "create-md")
    }

    pub fn attach(self, image: &Path, metadata: &Path) -> io::Result<()> {
        self.attach_with(image, metadata, FENCING)
    }

    /// Turns a `Consistent` disk into an `UpToDate` one without a new UUID, which the standby would take for a split brain.
    pub fn reattach_unfenced(self, image: &Path, metadata: &Path) -> io::Result<()> {
        self.down()?;
        self.attach_with(image, metadata, "--fencing=dont-care")
    }

    pub fn promote(self) -> io::Result<()> {
        self.setup("disk-options", FENCING)?;
        self.setup("primary", "--force=yes")
    }

    /// Fails while the device is open.
    pub fn demote(self) -> io::Result<()> {
        self.setup("secondary", "")
    }

    pub fn connect(self) -> io::Result<()> {
        // Reloading a firewall removes the table. The ports listen only until the connection is established.
        output(command("nft").arg(FIREWALL))?;
        run(&format!("drbdsetup connect {} {} {NET_OPTIONS}", self.name(), self.endpoints()))
    }

    pub fn disconnect(self) -> io::Result<()> {
        run(&format!("drbdsetup disconnect {} --force=yes", self.endpoints()))
    }

    pub fn resume(self) -> io::Result<()> {
        self.setup("resume-io", "")
    }

    /// Fails on a primary whose disk has requests in flight: the kernel would panic when one of them completes.
    pub fn detach(self) -> io::Result<()> {
        if self.status()?.is_primary {
            for disk in fs::read_dir(format!("/sys/block/drbd{}/slaves", self.minor))? {
                let counts = fs::read_to_string(disk?.path().join("inflight"))?;
                if counts.split_whitespace().any(|count| count != "0") {
                    return Err(io::Error::other("its disk has pending requests: check the kernel's log"));
                }
            }
        }
        self.setup("detach", "--force=yes")
    }

    /// Grows the device into its images, whose new parts are zeros on both nodes.
    pub fn resize(self, bytes: u64) -> io::Result<()> {
        self.setup("resize", "--assume-clean=yes --assume-peer-has-space=yes")?;
        // A connected device grows only when the peer has responded.
        let deadline = Instant::now() + RESIZE_TIMEOUT;
        while self.size_bytes()? < bytes {
            if Instant::now() >= deadline || self.status()?.connection != status::Connection::Connected {
                return Err(io::Error::other(format!("{} did not grow to {} GiB", self.path(), bytes >> 30)));
            }
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Starts to compare a part of the copies. Both bitmaps get the blocks that differ.
    pub fn verify(self, bytes: Range<u64>) -> io::Result<()> {
        self.setup("verify", &format!("--start={} --stop={}", bytes.start / 512, bytes.end / 512))
    }

    pub fn down(self) -> io::Result<()> {
        run(&format!("drbdsetup down {}", self.name()))
    }

    fn attach_with(self, image: &Path, metadata: &Path, fencing: &str) -> io::Result<()> {
        load_module(metadata)?;
        let (image, metadata) = (Loop::open(image)?, Loop::open(metadata)?);
        // A primary without a disk has no fencing, and would acknowledge pending writes when it loses the link.
        run(&format!("drbdsetup new-resource {} --on-no-data-accessible=suspend-io", self.name()))?;
        run(&format!("drbdsetup new-minor {} {} 0", self.name(), self.minor))?;
        self.meta(&metadata, "apply-al")?;
        self.setup("attach", &format!("{} {} flexible {fencing} {DISK_OPTIONS}", image.0, metadata.0))
    }

    fn setup(self, action: &str, options: &str) -> io::Result<()> {
        run(&format!("drbdsetup {action} {} {options}", self.minor))
    }

    fn meta(self, metadata: &Loop, action: &str) -> io::Result<()> {
        run(&format!("drbdmeta --force {} v08 {} flex-external {action}", self.minor, metadata.0))
    }

    fn name(self) -> String {
        format!("shoal-{}", self.group)
    }

    fn endpoints(self) -> String {
        format!("{} {}", self.local_addr(), self.relay_addr())
    }
}

/// Makes the loop devices of a file take its current size.
pub(crate) fn update_capacity(file: &Path) -> io::Result<()> {
    let devices = output(command("losetup --noheadings --output NAME --associated").arg(file))?;
    devices.lines().try_for_each(|device| run(&format!("losetup --set-capacity {device}")))
}

/// Removes the firewall table, if it exists.
pub(crate) fn remove_firewall() {
    let _ = run("nft delete table ip shoal-replication");
}

fn load_module(file: &Path) -> io::Result<()> {
    probe::probe_path(file).map_err(io::Error::other)?;
    if !Path::new("/proc/drbd").exists() {
        run("modprobe drbd")?;
    }
    // The default, an unconfigured drbdadm, would veto every sync.
    fs::write("/sys/module/drbd/parameters/usermode_helper", "/bin/true").map_err(cannot("set DRBD's helper"))
}

/// A loop device. After this is dropped, the kernel removes it as soon as DRBD has closed it.
struct Loop(String);

impl Loop {
    fn open(file: &Path) -> io::Result<Self> {
        // With larger sectors, losetup would succeed, and Linux 6.1 would then fail each smaller request.
        let alignment = statx(CWD, file, AtFlags::empty(), StatxFlags::DIOALIGN)?.stx_dio_offset_align;
        let open = |option| {
            output(command("losetup --find --show --nooverlap --sector-size 512").arg(option).arg(file))
        };
        let direct = if alignment <= 512 { open("--direct-io=on").ok() } else { None };
        direct.map_or_else(|| open("--direct-io=off"), Ok).map(Self)
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        // A device that stays is reused.
        let _ = run(&format!("losetup --detach {}", self.0));
    }
}
