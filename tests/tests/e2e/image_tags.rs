//! Tags that move in their registry, and pulls that fail.
