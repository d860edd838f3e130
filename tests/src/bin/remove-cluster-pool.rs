//! Removes the shared test clusters in `SHOAL_TEST_POOL`, and fails if one leaves a mount or a process behind.

fn main() -> anyhow::Result<()> {
    tests::cluster::remove_pool()
}
