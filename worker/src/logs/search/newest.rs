//! Narrows cursors to their newest matching lines. Files are counted from the newest on, so that no lines are held in memory,
//! and only files with wanted lines are read a second time.

use super::{
    output::Cancelled,
    reader::{Cursor, Reader},
};
use crate::log_archive::Span;
use std::{cmp::Reverse, collections::BinaryHeap, mem};

/// Applies the request's `tail` and `last`. More than `last` lines can remain; the leader trims the merged result.
pub(super) fn narrow(reader: &mut Reader, cursors: &mut [Cursor]) -> Result<(), Cancelled> {
    match (reader.query.options.tail, reader.query.request.last) {
        (Some(tail), last) => {
            let count = tail.min(last.unwrap_or(u64::MAX));
            cursors.iter_mut().try_for_each(|cursor| keep_tail(reader, cursor, count))
        }
        (None, Some(last)) => keep_last(reader, cursors, last),
        (None, None) => Ok(()),
    }
}

/// Keeps the last `count` lines of one task.
fn keep_tail(reader: &mut Reader, cursor: &mut Cursor, count: u64) -> Result<(), Cancelled> {
    let (mut spans, mut found) = (mem::take(&mut cursor.spans), 0u64);
    while found < count
        && let Some(mut span) = spans.pop_back()
    {
        let (mut preview, before) = (cursor.preview(&mut span), found);
        while reader.next_line(&mut preview)?.is_some() {
            found += 1;
        }
        if found > before {
            cursor.spans.push_front(span);
        }
    }
    cursor.skip = found.saturating_sub(count);
    Ok(())
}

/// Keeps the newest `count` lines of all tasks, and any that have the same time as the oldest of them.
fn keep_last(reader: &mut Reader, cursors: &mut [Cursor], count: u64) -> Result<(), Cancelled> {
    let mut spans: Vec<(usize, Span)> = Vec::new();
    for (index, cursor) in cursors.iter_mut().enumerate() {
        spans.extend(cursor.spans.drain(..).map(|span| (index, span)));
    }
    spans.sort_unstable_by_key(|(_, span)| Reverse((span.last_ns, span.number)));
    let mut newest: BinaryHeap<Reverse<i64>> = BinaryHeap::new();
    let mut cutoff = if count == 0 { i64::MAX } else { i64::MIN };
    for (index, mut span) in spans {
        let cursor = &mut cursors[index];
        start_at(cursor, cutoff);
        let (mut preview, mut has_lines) = (cursor.preview(&mut span), false);
        while let Some(line) = reader.next_line(&mut preview)? {
            has_lines = true;
            newest.push(Reverse(line.at_ns));
            if newest.len() as u64 > count {
                newest.pop();
            }
        }
        if newest.len() as u64 == count {
            cutoff = newest.peek().map_or(cutoff, |oldest| oldest.0);
        }
        if has_lines {
            cursor.spans.push_front(span);
        }
    }
    for cursor in cursors {
        start_at(cursor, cutoff);
        cursor.spans.make_contiguous().sort_unstable_by_key(|span| span.number);
    }
    Ok(())
}

fn start_at(cursor: &mut Cursor, at_ns: i64) {
    cursor.times = at_ns.max(*cursor.times.start())..=*cursor.times.end();
}
