//! Transactions as entries of the log have them: who proposes one puts it into bytes.
//!
//! Each manager writes these bytes to its log and sends them to the others as they are. A transaction is so written once and read once
//! by each of the others, however many logs and messages it goes through.

use super::packed;
use manager_core::state::Transaction;
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{
        self, MapAccess, SeqAccess, Visitor,
        value::{MapAccessDeserializer, SeqAccessDeserializer},
    },
};
use std::{fmt, ops::Deref};
use zeroize::Zeroizing;

/// A transaction with its bytes.
#[derive(Clone, PartialEq)]
pub struct Written {
    transaction: Transaction,
    /// `None` for an entry in the plain encoding of older logs, which is passed on unchanged. May contain secrets.
    bytes: Option<Zeroizing<Vec<u8>>>,
}

impl Written {
    /// Encodes a transaction; also returns its size in bytes.
    pub fn new(transaction: Transaction) -> (Self, usize) {
        // What can't be written is found out when the log is; it has no size that would matter.
        let bytes = packed::write(&transaction).ok().map(Zeroizing::new);
        let size = bytes.as_ref().map_or(0, |bytes| bytes.len());
        (Self { transaction, bytes }, size)
    }
}

impl From<Transaction> for Written {
    fn from(transaction: Transaction) -> Self {
        Self { transaction, bytes: None }
    }
}

impl Deref for Written {
    type Target = Transaction;

    fn deref(&self) -> &Transaction {
        &self.transaction
    }
}

impl fmt::Debug for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.transaction.fmt(f)
    }
}

impl Serialize for Written {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.bytes {
            Some(bytes) => serializer.serialize_bytes(bytes),
            None => self.transaction.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Written {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reading)
    }
}

/// Reads a transaction in either form.
struct Reading;

impl<'de> Visitor<'de> for Reading {
    type Value = Written;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a transaction, or its bytes")
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Written, E> {
        let transaction = packed::read(bytes).map_err(E::custom)?;
        Ok(Written { transaction, bytes: Some(Zeroizing::new(bytes.to_vec())) })
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Written, A::Error> {
        Transaction::deserialize(MapAccessDeserializer::new(fields)).map(Written::from)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, fields: A) -> Result<Written, A::Error> {
        Transaction::deserialize(SeqAccessDeserializer::new(fields)).map(Written::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::state::Change;
    use proto::model::TaskId;

    #[test]
    fn a_transaction_is_read_in_both_forms_and_written_as_it_came() {
        let transaction = Transaction::of(vec![Change::DeleteTask(TaskId::from_bits(7))]);
        let plain = rmp_serde::to_vec_named(&transaction).unwrap();
        let (encoded, size) = Written::new(transaction.clone());
        assert_eq!(size, plain.len());
        // The byte string has a header of two bytes; the plain encoding has none.
        for (written, header) in [(encoded, 2), (Written::from(transaction.clone()), 0)] {
            let bytes = rmp_serde::to_vec_named(&written).unwrap();
            let read: Written = rmp_serde::from_slice(&bytes).unwrap();
            assert_eq!((&read, &*read), (&written, &transaction));
            assert_eq!(rmp_serde::to_vec_named(&read).unwrap(), bytes);
            assert_eq!(&bytes[header..], &plain[..]);
        }
    }
}
