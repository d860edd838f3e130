//! Processor, memory, swap and process counts.

use crate::{
    model::{
        Limits, Problems, Reservations, SwapLimit,
        field_path::{self as field, Field},
        resources::{SWAPPINESS, check_memory_bytes, check_nano_cpus},
    },
    wire,
};

/// A million processors: what lies beyond is a slip, and overflows the kernel's arithmetic.
const NANO_CPUS_MAX: u64 = 1_000_000 * 1_000_000_000;
/// An exbibyte: what lies beyond does not fit the kernel's signed sizes.
const MEMORY_BYTES_MAX: u64 = 1 << 60;
/// The kernel's largest process id on 64-bit machines (`PID_MAX_LIMIT`).
const PIDS_MAX: u64 = 4 << 20;

impl From<&Limits> for wire::Resources {
    fn from(limits: &Limits) -> Self {
        wire::Resources {
            nano_cpus: limits.nano_cpus.unwrap_or(0),
            memory_bytes: limits.memory_bytes.unwrap_or(0),
            pids: limits.pids.unwrap_or(0),
            memory_swap_bytes: match limits.swap {
                SwapLimit::None => 0,
                SwapLimit::Total(bytes) => i64::try_from(bytes).unwrap_or(i64::MAX),
                SwapLimit::Unlimited => -1,
            },
            memory_swappiness: limits.swappiness.map(u32::from),
        }
    }
}

impl From<&Reservations> for wire::Resources {
    fn from(reservations: &Reservations) -> Self {
        wire::Resources {
            nano_cpus: reservations.nano_cpus,
            memory_bytes: reservations.memory_bytes,
            ..Default::default()
        }
    }
}

/// Reads what a task may use at most.
pub(super) fn limits(wire: &wire::Resources, problems: &mut Problems) -> Limits {
    if wire.pids > PIDS_MAX {
        problems.add(field::LIMIT_PIDS, format!("{} is too many: must be at most {PIDS_MAX}", wire.pids));
    }
    Limits {
        nano_cpus: nano_cpus(field::LIMIT_CPU, wire.nano_cpus, problems),
        memory_bytes: memory_bytes(field::LIMIT_MEMORY, wire.memory_bytes, problems),
        pids: Some(wire.pids).filter(|&pids| pids > 0),
        swap: swap(wire, problems),
        swappiness: wire
            .memory_swappiness
            .and_then(|swappiness| problems.take(SWAPPINESS_OPTION, readiness(swappiness))),
    }
}

const SWAPPINESS_OPTION: Field = field::MEMORY_SWAPPINESS;

fn readiness(swappiness: u32) -> Result<u8, String> {
    let known = u8::try_from(swappiness).ok().filter(|swappiness| SWAPPINESS.contains(swappiness));
    known.ok_or_else(|| format!("{swappiness} is out of range: must be from 0 to 100"))
}

/// What docker calls the limit of swap is that of memory and swap together.
fn swap(wire: &wire::Resources, problems: &mut Problems) -> SwapLimit {
    const OPTION: Field = field::MEMORY_SWAP;
    let total = match wire.memory_swap_bytes {
        0 => return SwapLimit::None,
        -1 => return SwapLimit::Unlimited,
        bytes => u64::try_from(bytes).ok().filter(|bytes| *bytes <= MEMORY_BYTES_MAX),
    };
    let problem = match total {
        None => Some(format!(
            "{} is not a valid size: must be at most 1 EiB, or -1 for no limit",
            wire.memory_swap_bytes
        )),
        Some(_) if wire.memory_bytes == 0 => {
            Some("requires a memory limit, because it limits memory plus swap".to_owned())
        }
        Some(total) if total < wire.memory_bytes => Some(format!(
            "{total} bytes is less than the memory limit of {}: the value limits memory plus swap",
            wire.memory_bytes
        )),
        Some(_) => None,
    };
    if let Some(problem) = problem {
        problems.add(OPTION, problem);
    }
    total.map_or(SwapLimit::None, SwapLimit::Total)
}

/// Reads what is set aside for a task.
pub(super) fn reservations(wire: &wire::Resources, problems: &mut Problems) -> Reservations {
    if wire.pids > 0 {
        problems.add(field::RESERVE_PIDS, "PIDs cannot be reserved: limit them with --limit-pids");
    }
    Reservations {
        nano_cpus: nano_cpus(field::RESERVE_CPU, wire.nano_cpus, problems).unwrap_or(0),
        memory_bytes: memory_bytes(field::RESERVE_MEMORY, wire.memory_bytes, problems).unwrap_or(0),
    }
}

fn nano_cpus(option: Field, nano_cpus: u64, problems: &mut Problems) -> Option<u64> {
    if nano_cpus > NANO_CPUS_MAX {
        problems
            .add(option, format!("invalid cpu value {}: must be at most 1000000", nano_cpus / 1_000_000_000));
    }
    problems.take(option, check_nano_cpus(nano_cpus)).flatten()
}

fn memory_bytes(option: Field, bytes: u64, problems: &mut Problems) -> Option<u64> {
    if bytes > MEMORY_BYTES_MAX {
        problems.add(option, format!("invalid memory value {bytes} bytes: must be at most 1 EiB"));
    }
    problems.take(option, check_memory_bytes(bytes)).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_out_of_range_are_named_with_their_option() {
        let mut problems = Problems::default();
        let small = wire::Resources { nano_cpus: 1, memory_bytes: 1, pids: u64::MAX, ..Default::default() };
        limits(&small, &mut problems);
        reservations(
            &wire::Resources { nano_cpus: u64::MAX, memory_bytes: u64::MAX, pids: 1, ..Default::default() },
            &mut problems,
        );
        let options: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(
            options,
            [
                "--limit-pids",
                "--limit-cpu",
                "--limit-memory",
                "--reserve-pids",
                "--reserve-cpu",
                "--reserve-memory"
            ]
        );
    }

    #[test]
    fn the_limit_of_swap_is_that_of_both_together_as_docker_has_it() {
        let read = |memory_bytes, memory_swap_bytes| {
            let mut problems = Problems::default();
            let wire = wire::Resources { memory_bytes, memory_swap_bytes, ..Default::default() };
            (limits(&wire, &mut problems).swap, problems.to_string())
        };
        assert_eq!(read(64 << 20, 0), (SwapLimit::None, String::new()));
        assert_eq!(read(64 << 20, 128 << 20), (SwapLimit::Total(128 << 20), String::new()));
        assert_eq!(read(0, -1), (SwapLimit::Unlimited, String::new()));
        for (memory, swap, says) in [
            (0, 1 << 20, "requires a memory limit"),
            (64 << 20, 1 << 20, "is less than"),
            (64 << 20, -2, "-1 for"),
        ] {
            let (_, problem) = read(memory, swap);
            assert!(problem.starts_with("--memory-swap: ") && problem.contains(says), "{problem}");
        }
    }

    #[test]
    fn zero_means_no_limit() {
        let mut problems = Problems::default();
        assert_eq!(limits(&wire::Resources::default(), &mut problems), Limits::default());
        assert_eq!(problems, Problems::default());
    }
}
