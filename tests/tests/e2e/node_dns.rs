//! Name resolution in containers: the node's resolvers, and host names.
