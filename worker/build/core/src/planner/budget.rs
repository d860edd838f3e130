//! The limit on the memory and the time that planning takes.

/// The maximum size of one expanded value.
pub const MAX_VALUE_BYTES: usize = 1 << 20;
/// The maximum size of all expanded values, environments and configs of a plan. Pattern matching counts toward it.
pub const MAX_PLAN_BYTES: usize = 64 << 20;

/// The approximate memory of a string in a collection, in addition to its content.
pub(super) const ITEM_BYTES: usize = 32;

/// The part of [`MAX_PLAN_BYTES`] that is spent.
#[derive(Debug, Default)]
pub(super) struct Budget(usize);

impl Budget {
    /// Returns whether the total is still within the limit.
    pub(super) fn spend(&mut self, bytes: usize) -> bool {
        self.0 = self.0.saturating_add(bytes);
        !self.is_exhausted()
    }

    pub(super) fn spend_on(&mut self, strings: &[String]) -> bool {
        self.spend(strings.iter().map(|text| text.len() + ITEM_BYTES).sum())
    }

    pub(super) fn spent(&self) -> usize {
        self.0
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0 > MAX_PLAN_BYTES
    }
}
