//! A short form of transactions about tasks.
//!
//! Each task is made, assigned and reported running, and there may be a million. With the names of their fields and ids as texts these
//! three changes have some 450 bytes, which every manager parses, encrypts and writes down; here they have a third of that. Only
//! their usual forms are short, and these never get another field: everything else is written as always.

use manager_core::state::{Change, Expect, NewTask, Transaction};
use proto::model::{DesiredState, Id, Slot, SlotKey, TaskState, TaskStatus, Timestamp};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The first byte, with which no MessagePack begins (its specification, "never used").
const MARK: u8 = 0xc1;

#[derive(Serialize, Deserialize)]
enum Packed<'a> {
    /// The task, its service and slot, and when.
    #[serde(rename = "c")]
    Create(u128, u128, Slot, Timestamp),
    /// The task, its node, and when.
    #[serde(rename = "a")]
    Assign(u128, u128, Timestamp),
    /// The task, its state and since when, the message, its process and when that began.
    #[serde(rename = "r")]
    Report(u128, TaskState, Timestamp, &'a str, Option<u32>, Option<Timestamp>),
    #[serde(rename = "o")]
    Other(Cow<'a, Change>),
}

/// The bytes of a transaction: the short form if it has something that is shorter there.
pub(super) fn write(transaction: &Transaction) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    let Transaction { expect, changes } = transaction;
    if changes.iter().all(|change| matches!(pack(change), Packed::Other(_))) {
        return rmp_serde::to_vec_named(transaction);
    }
    let mut bytes = vec![MARK];
    let changes: Vec<Packed<'_>> = changes.iter().map(pack).collect();
    rmp_serde::encode::write_named(&mut bytes, &(expect, changes))?;
    Ok(bytes)
}

/// Reads either form.
pub(super) fn read(bytes: &[u8]) -> Result<Transaction, rmp_serde::decode::Error> {
    let Some(packed) = bytes.strip_prefix(&[MARK]) else { return rmp_serde::from_slice(bytes) };
    let (expect, changes): (Vec<Expect>, Vec<Packed<'_>>) = rmp_serde::from_slice(packed)?;
    Ok(Transaction { expect, changes: changes.into_iter().map(unpack).collect() })
}

fn pack(change: &Change) -> Packed<'_> {
    match change {
        Change::CreateTask(NewTask {
            id,
            service,
            slot: SlotKey::Replica(slot),
            node: None,
            desired: DesiredState::Running,
            start_after: None,
            at,
            moved: None,
            owner: None,
        }) => Packed::Create(id.bits(), service.bits(), *slot, *at),
        Change::AssignTask { task, node, at, addresses, generic }
            if addresses.is_empty() && generic.is_empty() =>
        {
            Packed::Assign(task.bits(), node.bits(), *at)
        }
        Change::ReportStatus {
            task,
            status:
                TaskStatus {
                    state,
                    at,
                    message,
                    error: None,
                    exit: None,
                    pid,
                    connections_version: 0,
                    health: None,
                    running_at,
                    last_lines,
                    oom_kills: 0,
                    reason: None,
                },
        } if last_lines.is_empty() => Packed::Report(task.bits(), *state, *at, message, *pid, *running_at),
        other => Packed::Other(Cow::Borrowed(other)),
    }
}

fn unpack(packed: Packed<'_>) -> Change {
    match packed {
        Packed::Create(id, service, slot, at) => Change::CreateTask(NewTask {
            id: Id::from_bits(id),
            service: Id::from_bits(service),
            slot: SlotKey::Replica(slot),
            node: None,
            desired: DesiredState::Running,
            start_after: None,
            at,
            moved: None,
            owner: None,
        }),
        Packed::Assign(task, node, at) => {
            let (task, node) = (Id::from_bits(task), Id::from_bits(node));
            Change::AssignTask { task, node, at, addresses: Vec::new(), generic: Default::default() }
        }
        Packed::Report(task, state, at, message, pid, running_at) => {
            let status =
                TaskStatus { state, message: message.into(), pid, running_at, ..TaskStatus::new(at) };
            Change::ReportStatus { task: Id::from_bits(task), status }
        }
        Packed::Other(change) => change.into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::state::ObjectId;
    use proptest::prelude::*;
    use proto::{
        model::NetworkAddress,
        testing::{read_frugally, task_status},
    };

    /// What becomes of most tasks, and a change that has no short form.
    fn life() -> Transaction {
        let (task, at) = (u128::MAX - 1, Timestamp(1_800_000_000_000));
        let changes = [
            Packed::Create(task, 2, 3, at),
            Packed::Assign(task, 4, at),
            Packed::Report(task, TaskState::Running, at, "started", Some(5), Some(at)),
            Packed::Other(Cow::Owned(Change::DeleteTask(Id::from_bits(6)))),
        ];
        let expect = vec![Expect { object: ObjectId::Cluster, version: 7 }];
        Transaction { expect, changes: changes.map(unpack).into() }
    }

    #[test]
    fn the_life_of_a_task_is_short_and_written_as_it_always_was() {
        let bytes = write(&life()).unwrap();
        assert_eq!(bytes.escape_ascii().to_string(), include_str!("golden/packed.txt").trim_end());
        assert_eq!(read(&bytes).unwrap(), life());
        assert!(2 * bytes.len() < rmp_serde::to_vec_named(&life()).unwrap().len());
    }

    proptest! {
        #[test]
        fn nothing_is_lost_of_what_is_unusual(status in task_status(), which in 0..5) {
            let mut transaction = life();
            let [Change::CreateTask(new), Change::AssignTask { addresses, .. }, Change::ReportStatus { status: told, .. }, _] =
                &mut transaction.changes[..]
            else {
                panic!("not a task's life");
            };
            match which {
                0 => new.desired = DesiredState::Ready,
                1 => new.node = Some(Id::from_bits(1)),
                2 => new.start_after = Some(status.at),
                3 => addresses.push(NetworkAddress { network: Id::from_bits(1), number: 2 }),
                _ => *told = status,
            }
            prop_assert_eq!(read(&write(&transaction).unwrap()).unwrap(), transaction);
        }

        #[test]
        fn damaged_bytes_are_survived(damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
            let mut bytes = write(&life()).unwrap();
            for (place, byte) in damage {
                *place.get_mut(&mut bytes) = byte;
            }
            let _ = read_frugally(&bytes, read);
        }
    }
}
