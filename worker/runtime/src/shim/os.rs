//! What the shim needs of the system that no safe call offers.
#![allow(unsafe_code)]

use nix::{
    errno::Errno,
    fcntl::{OFlag, open},
    libc,
    sys::{
        prctl,
        signal::{SigHandler, SigSet, Signal, signal},
        stat::{Mode, umask},
    },
    unistd::{ForkResult, Pid, dup2_stdin, dup2_stdout, fork, setsid},
};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, capability_is_in_bounding_set, no_new_privs,
    set_capabilities,
};
use std::{
    ffi::{CStr, OsStr},
    fs, io,
    os::{
        fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd},
        unix::{ffi::OsStrExt, process::CommandExt},
    },
    path::Path,
    process::Command,
};

/// What the shim is called in a list of processes.
const NAME: &CStr = c"shoal-shim";

/// How unlikely the kernel is to end the shim when the host's memory is used up: the least short of
/// never, since the shim is small and its container ends with it.
const OOM_SCORE: &str = "-999";
/// The last real-time signal.
const SIGNAL_MAX: i32 = 64;

/// Runs this program once more, from a mount of its own that is read-only; returns only if that fails.
///
/// A container's program could be a link to `/proc/self/exe`, and in the moment of its exec that is this
/// program, the daemon's. Whatever of the container gets hold of it then can't write to it.
pub(super) fn run_sealed(args: &[&OsStr]) -> io::Error {
    match read_only_self() {
        Ok(program) => {
            let path = format!("/proc/self/fd/{}", program.as_raw_fd());
            Command::new(path).arg0(NAME.to_string_lossy().as_ref()).args(args).exec()
        }
        Err(errno) => errno.into(),
    }
}

/// A mount of nothing but this program's file, attached nowhere and gone with its descriptor.
fn read_only_self() -> Result<OwnedFd, Errno> {
    let flags = libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC;
    // SAFETY: the kernel reads the path, which is a constant.
    let opened =
        unsafe { libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, c"/proc/self/exe".as_ptr(), flags) };
    let opened = Errno::result(opened)? as i32;
    // SAFETY: the call has just made this descriptor, and nothing else knows it.
    let program = unsafe { OwnedFd::from_raw_fd(opened) };
    restrict(&program, libc::MOUNT_ATTR_RDONLY, false)?;
    Ok(program)
}

/// Gives a mount, which is attached nowhere yet, further attributes, and if `below`, also those that are mounted in it.
pub(super) fn restrict(mount: &OwnedFd, attr_set: u64, below: bool) -> Result<(), Errno> {
    let flags = if below { libc::AT_RECURSIVE } else { 0 };
    set_attributes(mount, flags, libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd: 0 })
}

/// Sets attributes on a detached mount, and takes it out of its peer group.
pub(crate) fn restrict_private(mount: &OwnedFd, attr_set: u64) -> Result<(), Errno> {
    let propagation = libc::MS_PRIVATE;
    set_attributes(mount, 0, libc::mount_attr { attr_set, attr_clr: 0, propagation, userns_fd: 0 })
}

/// Returns whether the kernel has mount_setattr(2). The call sets no attributes, so any file serves.
pub(crate) fn has_mount_setattr(file: &OwnedFd) -> bool {
    restrict(file, 0, false) != Err(Errno::ENOSYS)
}

fn set_attributes(mount: &OwnedFd, flags: i32, attributes: libc::mount_attr) -> Result<(), Errno> {
    let (fd, size) = (mount.as_raw_fd(), size_of::<libc::mount_attr>());
    // SAFETY: the kernel reads an empty path and `size` bytes of attributes, which live until it returns.
    let set = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            fd,
            c"".as_ptr(),
            libc::AT_EMPTY_PATH | flags,
            &raw const attributes,
            size,
        )
    };
    Errno::result(set).map(drop)
}

/// Has the files at a mount, which is attached nowhere yet, belong to the users of a namespace, by the same numbers.
pub(super) fn map_owners(mount: &OwnedFd, users: &OwnedFd) -> Result<(), Errno> {
    let userns_fd = u64::from(users.as_raw_fd().unsigned_abs());
    let attr_set = libc::MOUNT_ATTR_IDMAP;
    set_attributes(mount, 0, libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd })
}

/// Takes a capability away from this process and whatever it runs, for good.
pub(super) fn drop_capability(number: u32) -> Result<(), Errno> {
    let (number, none) = (libc::c_ulong::from(number), libc::c_ulong::default());
    // SAFETY: the call takes numbers and touches no memory.
    Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, number, none, none, none) }).map(drop)
}

/// The user namespace that another namespace belongs to.
pub(super) fn owner_of(namespace: &impl AsRawFd) -> Result<OwnedFd, Errno> {
    /// ioctl_ns(2)
    const NS_GET_USERNS: libc::Ioctl = 0xb701;
    // SAFETY: this request has no argument.
    let opened = Errno::result(unsafe { libc::ioctl(namespace.as_raw_fd(), NS_GET_USERNS) })?;
    // SAFETY: the call has just made this descriptor, and nothing else knows it.
    Ok(unsafe { OwnedFd::from_raw_fd(opened) })
}

/// Opens the container's side of a pseudoterminal from its master, without a path lookup (ioctl_tty(2)).
pub(super) fn terminal_peer(master: BorrowedFd<'_>) -> Result<OwnedFd, Errno> {
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: the request takes an integer and accesses no memory.
    let opened = Errno::result(unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags) })?;
    // SAFETY: the descriptor is new and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(opened) })
}

/// Goes on in a session of its own, so that nothing meant for the daemon's processes reaches it, and has the kernel collect
/// its children.
pub(super) fn stand_alone() -> Result<(), Errno> {
    setsid()?;
    // The program was run by a descriptor's number, which says nothing in a list of processes.
    prctl::set_name(NAME)?;
    umask(Mode::from_bits_truncate(0o022));
    // SAFETY: no code of ours is run for the signal.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigIgn) }.map(drop)
}

/// The same for a child of such a process, which collects its own. A list of processes shows its container's folder.
pub(super) fn stand_alone_in_turn(container: &Path) -> Result<(), Errno> {
    setsid()?;
    // SAFETY: the default action runs no code of ours.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }?;
    show_arguments(&[NAME.to_bytes(), container.as_os_str().as_bytes()]);
    Ok(())
}

/// Has a list of processes show these in place of the arguments that the program was run with. That needs a capability, and
/// without it the list says less.
fn show_arguments(arguments: &[&[u8]]) {
    let mut text = arguments.join(&0);
    text.push(0);
    // For as long as the process lives.
    let text = text.leak().as_mut_ptr_range();
    // The beginning first: the kernel wants it below the end at any time, and the heap lies below the stack.
    for (what, address) in [(libc::PR_SET_MM_ARG_START, text.start), (libc::PR_SET_MM_ARG_END, text.end)] {
        // SAFETY: the kernel only notes the address, and reads there for others; the memory is never given back.
        unsafe { libc::prctl(libc::PR_SET_MM, what as usize, address, 0_usize, 0_usize) };
    }
}

/// Makes this process the parent of what its descendants leave behind.
pub(super) fn adopt_orphans() -> Result<(), Errno> {
    prctl::set_child_subreaper(true)
}

/// Divides this process.
pub(super) fn divide() -> Result<ForkResult, Errno> {
    // SAFETY: the shim's processes have one thread, as its entry point demands, so the child has everything the parent had
    // and no lock is held by a thread that is missing.
    unsafe { fork() }
}

/// Where a new process begins, beside what it has of its parent.
#[derive(Clone, Copy, Default)]
pub(super) struct Birth<'a> {
    /// Whether it is the first one in a namespace of processes.
    pub is_first: bool,
    /// Whether it becomes a child of this process's parent.
    pub is_sibling: bool,
    /// The folder of its cgroup, which can only be one of version 2.
    pub cgroup: Option<BorrowedFd<'a>>,
}

/// Divides this process into this one and one that begins elsewhere.
pub(super) fn divide_into(birth: Birth<'_>) -> Result<ForkResult, Errno> {
    /// The kernel's `clone_args` (clone(2)).
    #[repr(C)]
    #[derive(Default)]
    struct Arguments {
        flags: u64,
        pidfd: u64,
        child_tid: u64,
        parent_tid: u64,
        exit_signal: u64,
        stack: [u64; 2],
        tls: u64,
        set_tid: [u64; 2],
        cgroup: u64,
    }
    /// `libc` has it in a type that it does not fit in.
    const CLONE_INTO_CGROUP: u64 = 1 << 33;

    let flag = |is_set, flag: i32| if is_set { u64::from(flag.unsigned_abs()) } else { 0 };
    let mut arguments = Arguments {
        flags: flag(birth.is_first, libc::CLONE_NEWPID) | flag(birth.is_sibling, libc::CLONE_PARENT),
        // A sibling has that of this process.
        exit_signal: flag(!birth.is_sibling, libc::SIGCHLD),
        ..Arguments::default()
    };
    if let Some(folder) = birth.cgroup {
        arguments.flags |= CLONE_INTO_CGROUP;
        arguments.cgroup = u64::from(folder.as_raw_fd().unsigned_abs());
    }
    // SAFETY: as with `divide`; the kernel reads the arguments, which live until it returns.
    let divided = unsafe { libc::syscall(libc::SYS_clone3, &raw const arguments, size_of::<Arguments>()) };
    Ok(match Errno::result(divided)? as i32 {
        0 => ForkResult::Child,
        child => ForkResult::Parent { child: Pid::from_raw(child) },
    })
}

/// Ends the process at once: nothing of what it took over from the shim is its own to be cleaned up.
pub(super) fn end(code: i32) -> ! {
    // SAFETY: the call touches no memory.
    unsafe { libc::_exit(code) }
}

/// Closes everything but standard input, output and error.
pub(super) fn close_all_but_streams() -> Result<(), Errno> {
    // SAFETY: whatever owns one of the descriptors is never used again: the caller ends with `end`.
    Errno::result(unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, 0) }).map(drop)
}

/// Puts a name in the place of the arguments that a list of processes shows: they name a folder of the node.
pub(super) fn forget_arguments(name: &CStr) {
    // Fields 48 and 49 (proc_pid_stat(5)); the second one, in brackets, may contain spaces.
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let mut places = fields.split_whitespace().skip(45).map(|field| field.parse::<usize>().unwrap_or(0));
    let (Some(begin), Some(end)) = (places.next(), places.next()) else { return };
    let name = name.to_bytes();
    if begin == 0 || end <= begin + name.len() {
        return;
    }
    // SAFETY: `show_arguments` put them there, or the kernel when the program began, writable, and nobody reads them any
    // more: the process has one thread, and goes on as an init or as the edge proxy.
    unsafe {
        std::ptr::write_bytes(begin as *mut u8, 0, end - begin);
        std::ptr::copy_nonoverlapping(name.as_ptr(), begin as *mut u8, name.len());
    }
}

/// Gives every signal the meaning a fresh process expects. Rust ignores SIGPIPE, a daemon may have
/// been started with others ignored, and all of that would outlast the exec.
pub(super) fn reset_signals() {
    for number in 1..=SIGNAL_MAX {
        // SAFETY: the default action runs no code of ours, so nothing can be called in a bad state. It
        // fails for KILL, STOP and the two that libc keeps to itself; nobody can change those.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
}

/// Has a program begin with what signals mean to a fresh process, none held back, and end with the shim.
pub(super) fn as_own_program(command: &mut Command) {
    // SAFETY: between fork and exec these calls only change the child's own signals, and take no lock.
    unsafe {
        command.pre_exec(|| {
            reset_signals();
            prctl::set_pdeathsig(Signal::SIGKILL)?;
            Ok(SigSet::all().thread_unblock()?)
        })
    };
}

/// Makes standard input come from nowhere.
pub(super) fn close_stdin() -> Result<(), Errno> {
    let null = open("/dev/null", OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    dup2_stdin(&null)
}

/// Has the kernel filter this process's system calls from now on, and gives back the capability that was lent for it.
pub(super) fn filter_calls(program: &[u8]) -> Result<(), Errno> {
    let lent = lent_capability().map_err(|errno| Errno::from_raw(errno.raw_os_error()))?;
    let instructions: Vec<libc::sock_filter> = program.as_chunks().0.iter().map(instruction).collect();
    let program = libc::sock_fprog {
        len: u16::try_from(instructions.len()).map_err(|_| Errno::E2BIG)?,
        filter: instructions.as_ptr().cast_mut(),
    };
    // SAFETY: the kernel reads the program and its instructions, which live until it returns.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program)
    })?;
    match lent {
        Some(without) => {
            set_capabilities(None, without).map_err(|errno| Errno::from_raw(errno.raw_os_error()))
        }
        None => Ok(()),
    }
}

/// An instruction as libseccomp writes it: the kernel's own structure.
fn instruction(bytes: &[u8; 8]) -> libc::sock_filter {
    libc::sock_filter {
        code: u16::from_ne_bytes([bytes[0], bytes[1]]),
        jt: bytes[2],
        jf: bytes[3],
        k: u32::from_ne_bytes([bytes[4], bytes[5], bytes[6], bytes[7]]),
    }
}

/// What the process holds without `SYS_ADMIN`, if that is not its own: see [`crate::seccomp_cache`].
fn lent_capability() -> rustix::io::Result<Option<CapabilitySets>> {
    let mut held = capabilities(None)?;
    // With no-new-privileges nothing was lent, and the filter may not even allow giving it back.
    let is_lent = !no_new_privs()?
        && held.permitted.contains(CapabilitySet::SYS_ADMIN)
        && !capability_is_in_bounding_set(CapabilitySet::SYS_ADMIN)?;
    held.effective.remove(CapabilitySet::SYS_ADMIN);
    held.permitted.remove(CapabilitySet::SYS_ADMIN);
    Ok(is_lent.then_some(held))
}

/// Makes standard output lead nowhere; whoever read it sees the end.
pub(super) fn close_stdout() -> Result<(), Errno> {
    let null = open("/dev/null", OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    dup2_stdout(&null)
}

/// Asks the kernel to look elsewhere when the host's memory is used up. Without the capability for it,
/// as in a daemon that is confined itself, the shim is as likely to be chosen as anyone.
pub(super) fn stand_back_from_oom() {
    let _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE);
}

/// Sends a signal by number: the safe call knows no real-time signals.
pub(super) fn send_signal(pid: Pid, number: i32) -> Result<(), Errno> {
    // SAFETY: the call takes two numbers and touches no memory.
    Errno::result(unsafe { libc::kill(pid.as_raw(), number) }).map(drop)
}

/// Collects that child, if it has ended: its exit code, or 128 plus the number of the signal that ended it.
pub(super) fn collect(child: Pid) -> Result<Option<i32>, Errno> {
    let mut status = 0;
    // SAFETY: the kernel writes one `int` at the address, which lives until the call returns.
    let pid = Errno::result(unsafe { libc::waitpid(child.as_raw(), &mut status, libc::WNOHANG) })?;
    let code = if libc::WIFEXITED(status) { libc::WEXITSTATUS(status) } else { 128 + libc::WTERMSIG(status) };
    Ok((pid > 0).then_some(code))
}

/// Collects a child that has ended, with its exit code, or 128 plus the number of the signal that
/// ended it: the safe call takes a real-time signal for an error, and the child would be lost.
pub(super) fn collect_child() -> Option<(Pid, i32)> {
    let mut status = 0;
    // SAFETY: the kernel writes one `int` at the address, which lives until the call returns.
    let pid = unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) };
    let code = if libc::WIFEXITED(status) { libc::WEXITSTATUS(status) } else { 128 + libc::WTERMSIG(status) };
    (pid > 0).then(|| (Pid::from_raw(pid), code))
}
