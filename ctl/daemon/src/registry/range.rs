//! Byte ranges: `Range` in downloads (RFC 9110), and `Content-Range` in chunked uploads.

use super::error::{ApiError, Code};
use http::StatusCode;
use std::ops::Range;

/// Returns the part of a blob that a `Range` header selects, or `None` for the whole blob. As RFC 9110 allows, a header with
/// several ranges or another unit selects the whole blob.
pub(super) fn requested(header: &str, size: u64) -> Result<Option<Range<u64>>, ApiError> {
    let spec = header
        .split_once('=')
        .filter(|(unit, spec)| unit.eq_ignore_ascii_case("bytes") && !spec.contains(','));
    let Some((_, spec)) = spec else { return Ok(None) };
    let range = spec.trim().split_once('-').and_then(|bounds| match bounds {
        ("", suffix) => Some(size.saturating_sub(number(suffix)?)..size),
        (first, "") => Some(number(first)?..size),
        (first, last) => Some(number(first)?..number(last)?.saturating_add(1).min(size)),
    });
    range.filter(|range| !range.is_empty()).map(Some).ok_or_else(|| {
        ApiError::new(
            Code::SizeInvalid,
            format!("range `{header:.80}` selects none of the blob's {size} bytes"),
        )
        .with_status(StatusCode::RANGE_NOT_SATISFIABLE)
        .with_headers([("content-range", format!("bytes */{size}"))])
    })
}

/// Parses the `Content-Range` of a chunk, which is `FIRST-LAST` with both ends included.
pub(super) fn of_chunk(header: &str) -> Option<Range<u64>> {
    let (first, last) = header.split_once('-')?;
    Some(number(first)?..number(last)?.checked_add(1)?).filter(|range| !range.is_empty())
}

/// Formats the `Range` header of an upload. Clients expect `0-0` for an empty one too.
pub(super) fn uploaded(size: u64) -> String {
    format!("0-{}", size.saturating_sub(1))
}

/// Parses decimal digits, saturating at the maximum.
pub(super) fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::near;

    #[test]
    fn a_range_is_clamped_to_the_blob_or_rejected() {
        for (header, range) in [
            ("bytes=0-0", Some(0..1)),
            ("bytes=2-4", Some(2..5)),
            ("Bytes=7-", Some(7..10)),
            ("bytes=-3", Some(7..10)),
            ("bytes=-30", Some(0..10)),
            ("bytes=9-99999999999999999999999", Some(9..10)),
            ("bytes=0-1,4-5", None),
            ("lines=1-2", None),
        ] {
            assert_eq!(requested(header, 10), Ok(range), "{header}");
        }
        for header in
            ["bytes=10-", "bytes=10-12", "bytes=4-3", "bytes=-0", "bytes=-", "bytes=+1-2", "bytes=1"]
        {
            assert_eq!(requested(header, 10).unwrap_err().status, 416, "{header}");
        }
    }

    #[test]
    fn a_chunk_includes_both_ends() {
        assert_eq!((of_chunk("0-0"), of_chunk("5-9")), (Some(0..1), Some(5..10)));
        for header in ["", "5-", "-5", "5-4", "bytes 0-4/5", "0-18446744073709551615"] {
            assert_eq!(of_chunk(header), None, "{header}");
        }
        assert_eq!([0, 1, 10].map(uploaded), ["0-0", "0-0", "0-9"]);
    }

    proptest! {
        #![proptest_config(crate::registry::seeded())]

        #[test]
        fn any_header_is_survived_and_stays_within_the_blob(
            header in near(&["bytes=10-20", "bytes=-5", "bytes=18446744073709551615-", "10-20"]),
            size in 0u64..40,
        ) {
            if let Ok(Some(range)) = requested(&header, size) {
                prop_assert!(range.start < range.end && range.end <= size);
            }
            prop_assert!(of_chunk(&header).is_none_or(|range| range.start < range.end));
        }
    }
}
