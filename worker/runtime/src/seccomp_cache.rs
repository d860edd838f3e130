//! Cache of seccomp filters, each compiled once for all containers that share it.
//!
//! Libseccomp takes a third of the time in which a container starts, and does the same work each time. What it makes is kept
//! here and put into the container's folder, and libcontainer is told of no filter: `shim/executor.rs` has the kernel take
//! it, as the last thing before the program. Without `no_new_privileges` that needs the capability `SYS_ADMIN`, which
//! libcontainer has taken away by then. So the process is lent it until it has its filter. It is not in the bounding
//! set: whatever happens, an exec ends the loan.

use libseccomp::{
    ScmpAction, ScmpArch, ScmpArgCompare, ScmpCompareOp, ScmpFilterContext, ScmpSyscall, error::SeccompError,
};
use oci_spec::runtime::{
    Arch, Capabilities, Capability, LinuxSeccomp, LinuxSeccompAction, LinuxSeccompArg, LinuxSeccompOperator,
    LinuxSyscall, Spec,
};
use rustix::fs::{MemfdFlags, memfd_create};
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read, Seek},
    sync::{Arc, Mutex, PoisonError},
};

/// So many are kept: containers differ in few ways that matter to their filters.
const KEPT_MAX: usize = 16;
/// With more calls than this a filter finds them by a binary search. Before it takes a filter the kernel runs it for every call there
/// is (`seccomp_cache_prepare`), which takes 4 ms with a list as long as docker's. libseccomp up to 2.5.4 makes a wrong tree of no calls.
const LISTED_MAX: usize = 32;
/// That, as `SCMP_FLTATR_CTL_OPTIMIZE` has it.
const BINARY_TREE: u32 = 2;
/// What a call that is refused without a reason fails with.
const EPERM: i32 = 1;

/// A filter as the kernel takes it.
pub(crate) type Program = Arc<[u8]>;

/// The filters that were compiled last, each with what it was compiled from.
#[derive(Default)]
pub(crate) struct SeccompCache(Mutex<VecDeque<(LinuxSeccomp, Program)>>);

impl SeccompCache {
    /// Takes the filter out of a container's description. `None` if there is none, or only libcontainer can load it.
    pub fn take_out(&self, spec: &Spec) -> Option<(Spec, Program)> {
        let program = self.compiled(spec.linux().as_ref()?.seccomp().as_ref()?)?;
        let mut spec = spec.clone();
        spec.linux_mut().as_mut()?.set_seccomp(None);
        let process = spec.process_mut().as_mut()?;
        if process.no_new_privileges() != Some(true) {
            let mut held = process.capabilities().clone()?;
            let with_admin = |set: &Option<Capabilities>| -> Option<Capabilities> {
                Some(set.iter().flatten().copied().chain([Capability::SysAdmin]).collect())
            };
            let (effective, permitted) = (with_admin(held.effective()), with_admin(held.permitted()));
            held.set_effective(effective).set_permitted(permitted);
            process.set_capabilities(Some(held));
        }
        Some((spec, program))
    }

    /// Returns the compiled filter, or `None` if only libcontainer can load it.
    pub fn compiled(&self, profile: &LinuxSeccomp) -> Option<Program> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, program)) = kept.iter().find(|(known, _)| known == profile) {
            return Some(program.clone());
        }
        // What is wrong with a profile libcontainer says when it starts the container.
        let program: Program = if is_plain(profile) { compile(profile).ok()?.into() } else { return None };
        kept.truncate(KEPT_MAX - 1);
        kept.push_front((profile.clone(), program.clone()));
        Some(program)
    }
}

/// Whether it is no more than a program: without flags, and without somebody who is asked.
fn is_plain(profile: &LinuxSeccomp) -> bool {
    let asks = |action| action == LinuxSeccompAction::ScmpActNotify;
    profile.flags().as_ref().is_none_or(Vec::is_empty)
        && !asks(profile.default_action())
        && !profile.syscalls().iter().flatten().any(|call| asks(call.action()))
}

/// Says why a profile can't be compiled.
#[derive(Debug, thiserror::Error)]
enum CompileError {
    #[error("libseccomp rejected the profile")]
    Seccomp(#[from] SeccompError),
    #[error("cannot read the compiled filter")]
    Read(#[from] io::Error),
    #[error("an errno value is too large")]
    Number(#[from] std::num::TryFromIntError),
}

/// Compiles a profile to what decides as libcontainer's filter for it would.
fn compile(profile: &LinuxSeccomp) -> Result<Vec<u8>, CompileError> {
    let usual = action(profile.default_action(), profile.default_errno_ret())?;
    let mut filter = ScmpFilterContext::new(usual)?;
    for &arch in profile.architectures().iter().flatten() {
        filter.add_arch(architecture(arch))?;
    }
    let mut calls = 0;
    for call in profile.syscalls().iter().flatten() {
        let action = action(call.action(), call.errno_ret())?;
        // Libseccomp refuses rules that change nothing.
        if action != usual {
            add(&mut filter, call, action)?;
            calls += known(call).count();
        }
    }
    if calls > LISTED_MAX {
        filter.set_ctl_optimize(BINARY_TREE)?;
    }
    let mut file = File::from(memfd_create("filter", MemfdFlags::CLOEXEC).map_err(io::Error::from)?);
    filter.export_bpf(&file)?;
    let mut program = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut program)?;
    Ok(program)
}

/// The calls of a rule. One that this version of libseccomp has not heard of has no number that could be looked for.
fn known(call: &LinuxSyscall) -> impl Iterator<Item = ScmpSyscall> {
    call.names().iter().filter_map(|name| ScmpSyscall::from_name(name).ok())
}

fn add(filter: &mut ScmpFilterContext, call: &LinuxSyscall, action: ScmpAction) -> Result<(), SeccompError> {
    let conditions: Vec<ScmpArgCompare> = call.args().iter().flatten().map(condition).collect();
    let mut places: Vec<usize> = call.args().iter().flatten().map(LinuxSeccompArg::index).collect();
    places.sort_unstable();
    places.dedup();
    for number in known(call) {
        if places.len() == conditions.len() {
            filter.add_rule_conditional(action, number, &conditions)?;
        } else {
            // A rule looks at an argument once; several conditions on one are alternatives, as with runc.
            for condition in &conditions {
                filter.add_rule_conditional(action, number, std::slice::from_ref(condition))?;
            }
        }
    }
    Ok(())
}

fn condition(argument: &LinuxSeccompArg) -> ScmpArgCompare {
    let comparison = match argument.op() {
        LinuxSeccompOperator::ScmpCmpNe => ScmpCompareOp::NotEqual,
        LinuxSeccompOperator::ScmpCmpLt => ScmpCompareOp::Less,
        LinuxSeccompOperator::ScmpCmpLe => ScmpCompareOp::LessOrEqual,
        LinuxSeccompOperator::ScmpCmpEq => ScmpCompareOp::Equal,
        LinuxSeccompOperator::ScmpCmpGe => ScmpCompareOp::GreaterEqual,
        LinuxSeccompOperator::ScmpCmpGt => ScmpCompareOp::Greater,
        LinuxSeccompOperator::ScmpCmpMaskedEq => {
            ScmpCompareOp::MaskedEqual(argument.value_two().unwrap_or(0))
        }
    };
    ScmpArgCompare::new(argument.index() as u32, comparison, argument.value())
}

fn action(action: LinuxSeccompAction, number: Option<u32>) -> Result<ScmpAction, std::num::TryFromIntError> {
    let number = number.map_or(Ok(EPERM), i32::try_from)?;
    Ok(match action {
        LinuxSeccompAction::ScmpActKill | LinuxSeccompAction::ScmpActKillThread => ScmpAction::KillThread,
        LinuxSeccompAction::ScmpActKillProcess => ScmpAction::KillProcess,
        LinuxSeccompAction::ScmpActTrap => ScmpAction::Trap,
        LinuxSeccompAction::ScmpActErrno => ScmpAction::Errno(number),
        LinuxSeccompAction::ScmpActTrace => ScmpAction::Trace(number.try_into()?),
        LinuxSeccompAction::ScmpActAllow => ScmpAction::Allow,
        LinuxSeccompAction::ScmpActNotify => ScmpAction::Notify,
        LinuxSeccompAction::ScmpActLog => ScmpAction::Log,
    })
}

fn architecture(arch: Arch) -> ScmpArch {
    match arch {
        Arch::ScmpArchNative => ScmpArch::Native,
        Arch::ScmpArchX86 => ScmpArch::X86,
        Arch::ScmpArchX86_64 => ScmpArch::X8664,
        Arch::ScmpArchX32 => ScmpArch::X32,
        Arch::ScmpArchArm => ScmpArch::Arm,
        Arch::ScmpArchAarch64 => ScmpArch::Aarch64,
        Arch::ScmpArchMips => ScmpArch::Mips,
        Arch::ScmpArchMips64 => ScmpArch::Mips64,
        Arch::ScmpArchMips64n32 => ScmpArch::Mips64N32,
        Arch::ScmpArchMipsel => ScmpArch::Mipsel,
        Arch::ScmpArchMipsel64 => ScmpArch::Mipsel64,
        Arch::ScmpArchMipsel64n32 => ScmpArch::Mipsel64N32,
        Arch::ScmpArchPpc => ScmpArch::Ppc,
        Arch::ScmpArchPpc64 => ScmpArch::Ppc64,
        Arch::ScmpArchPpc64le => ScmpArch::Ppc64Le,
        Arch::ScmpArchS390 => ScmpArch::S390,
        Arch::ScmpArchS390x => ScmpArch::S390X,
        Arch::ScmpArchRiscv64 => ScmpArch::Riscv64,
        Arch::ScmpArchParisc => ScmpArch::Parisc,
        Arch::ScmpArchParisc64 => ScmpArch::Parisc64,
        Arch::ScmpArchLoongarch64 => ScmpArch::Loongarch64,
        Arch::ScmpArchM68k => ScmpArch::M68k,
        Arch::ScmpArchSh => ScmpArch::Sh,
        Arch::ScmpArchSheb => ScmpArch::Sheb,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci_spec::runtime::{LinuxSeccompBuilder, LinuxSyscallBuilder};

    fn profile(call: &str) -> LinuxSeccomp {
        profile_with(call, LinuxSeccompAction::ScmpActErrno)
    }

    fn profile_with(call: &str, action: LinuxSeccompAction) -> LinuxSeccomp {
        let call = LinuxSyscallBuilder::default().names([call.to_owned()]).action(action);
        let profile = LinuxSeccompBuilder::default().default_action(LinuxSeccompAction::ScmpActAllow);
        profile.syscalls([call.build().unwrap()]).build().unwrap()
    }

    #[test]
    fn the_same_filter_is_compiled_once() {
        let filters = SeccompCache::default();
        let first = filters.compiled(&profile("mount")).unwrap();
        assert!(first.len() > 8 && first.len() % 8 == 0, "instructions of 8 bytes");
        assert!(Arc::ptr_eq(&first, &filters.compiled(&profile("mount")).unwrap()));
        assert_ne!(first, filters.compiled(&profile("umount2")).unwrap());
    }

    /// What a program says of a call, as far as it takes to find one by its number (the kernel's networking/filter).
    fn verdict(program: &[u8], arch: u32, number: u32) -> u32 {
        let (instructions, _) = program.as_chunks::<8>();
        let (mut at, mut held) = (0, 0);
        loop {
            let [low, high, yes, no, value @ ..] = instructions[at];
            let value = u32::from_ne_bytes(value);
            let jump = |is_so| usize::from(if is_so { yes } else { no });
            at += 1;
            match u16::from_ne_bytes([low, high]) {
                0x20 => held = [number, arch][value as usize / 4],
                0x05 => at += value as usize,
                0x15 => at += jump(held == value),
                0x25 => at += jump(held > value),
                0x35 => at += jump(held >= value),
                0x06 => return value,
                other => panic!("instruction {other:#x}"),
            }
        }
    }

    #[test]
    fn a_long_filter_has_for_each_call_what_the_profile_says() {
        const ALLOW: u32 = 0x7fff_0000;
        const ERRNO: u32 = 0x0005_0000;
        let name = |number: u32| {
            ScmpSyscall::from(number.cast_signed()).get_name().ok().filter(|_| !number.is_multiple_of(3))
        };
        let refused = |number: u32| {
            let call = LinuxSyscallBuilder::default().names([name(number)?]).errno_ret(number);
            call.action(LinuxSeccompAction::ScmpActErrno).build().ok()
        };
        let calls: Vec<_> = (0..500).filter_map(refused).collect();
        assert!(calls.len() > LISTED_MAX);
        let profile = LinuxSeccompBuilder::default().default_action(LinuxSeccompAction::ScmpActAllow);
        let program = compile(&profile.syscalls(calls).build().unwrap()).unwrap();
        // It begins by comparing the machine's kind with its own.
        let arch = u32::from_ne_bytes(program[12..16].try_into().unwrap());
        for number in 0..500 {
            let expected = name(number).map_or(ALLOW, |_| ERRNO | number);
            assert_eq!(verdict(&program, arch, number), expected, "call {number}");
        }
    }

    #[test]
    fn a_filter_that_asks_somebody_is_left_to_libcontainer() {
        let asking = profile_with("mount", LinuxSeccompAction::ScmpActNotify);
        assert_eq!(SeccompCache::default().compiled(&asking), None);
    }

    #[test]
    fn what_is_lent_for_the_filter_is_in_no_set_that_outlasts_an_exec() {
        let mut spec = Spec::default();
        spec.process_mut().as_mut().unwrap().set_no_new_privileges(None);
        spec.linux_mut().as_mut().unwrap().set_seccomp(Some(profile("mount")));
        let (spec, _) = SeccompCache::default().take_out(&spec).unwrap();
        assert_eq!(spec.linux().as_ref().unwrap().seccomp(), &None);
        let held = spec.process().as_ref().unwrap().capabilities().clone().unwrap();
        let has =
            |set: &Option<Capabilities>| set.as_ref().is_some_and(|set| set.contains(&Capability::SysAdmin));
        assert!(has(held.permitted()) && has(held.effective()));
        assert!(!has(held.bounding()) && !has(held.inheritable()) && !has(held.ambient()));
    }
}
