//! Connections from containers to their own node.
