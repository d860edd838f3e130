//! Names, entrypoints and mounts that Compose accepts.
