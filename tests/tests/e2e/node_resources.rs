//! Volumes and sockets of the node, as containers use them.
