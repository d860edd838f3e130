//! How much memory and time a reader takes, for tests with bytes that promise far more than comes.
//!
//! A program of tests that asks has to count:
//!
//! ```ignore
//! #[cfg(test)]
//! #[global_allocator]
//! static MEMORY: proto::testing::Counted = proto::testing::Counted;
//! ```
#![allow(
    unsafe_code,
    reason = "allocators are unsafe by their trait; all that is done here besides is to count"
)]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

/// What any reader may take: as many bytes for each that it is given ...
const BYTES_EACH: usize = 200;
/// ... and so many more, since lists begin with room for some.
const BYTES_MORE: usize = 16 << 20;

/// The system's allocator, which counts what each thread has.
#[derive(Debug)]
pub struct Counted;

thread_local! {
    /// What this thread was given, less what it gave back.
    static NOW: Cell<isize> = const { Cell::new(0) };
    /// The most that this was.
    static MOST: Cell<isize> = const { Cell::new(0) };
}

/// Counts what the program's allocator sets aside for so many bytes: it has four sizes for each doubling, at least 16 bytes apart
/// (jemalloc(3), "Size classes").
fn count(bytes: usize, sign: isize) {
    let bytes = bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16));
    // A thread that is ending has nothing to count with any more.
    let _ = NOW.try_with(|now| {
        now.set(now.get().wrapping_add(sign * bytes.cast_signed()));
        let _ = MOST.try_with(|most| most.set(most.get().max(now.get())));
    });
}

// SAFETY: every call is handed to the system's allocator as it came.
unsafe impl GlobalAlloc for Counted {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 1);
        // SAFETY: the caller has promised what the system's allocator asks for.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 1);
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        count(layout.size(), -1);
        // SAFETY: as above.
        unsafe { System.dealloc(place, layout) }
    }

    unsafe fn realloc(&self, place: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, 1);
        count(layout.size(), -1);
        // SAFETY: as above.
        unsafe { System.realloc(place, layout, size) }
    }
}

/// What this thread was given, less what it gave back.
pub fn held_bytes() -> usize {
    usize::try_from(NOW.get()).unwrap_or(0)
}

/// The most bytes that this thread had at a time during some work, beyond those it had before.
fn most_taken<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = NOW.get();
    MOST.set(before);
    let done = work();
    (done, usize::try_from(MOST.get().wrapping_sub(before)).unwrap_or(0))
}

/// Parses bytes, and checks that the memory used is proportional to their length.
pub fn read_frugally<T>(bytes: &[u8], read: impl FnOnce(&[u8]) -> T) -> T {
    let (_, counted) = most_taken(|| std::hint::black_box(Vec::<u8>::with_capacity(1)));
    assert!(counted > 0, "make `proto::testing::Counted` the allocator of these tests");
    let (read, taken) = most_taken(|| read(bytes));
    let length = bytes.len();
    assert!(
        taken <= length * BYTES_EACH + BYTES_MORE,
        "{length} bytes were read with {taken} bytes of memory"
    );
    read
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "bytes of memory")]
    fn who_believes_a_length_is_found_out() {
        read_frugally(&[0xff; 4], |bytes| {
            let length = u32::from_be_bytes(bytes.try_into().unwrap());
            std::hint::black_box(Vec::<u8>::with_capacity(length as usize));
        });
    }
}
