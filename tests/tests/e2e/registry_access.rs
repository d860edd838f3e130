//! Registry connections: TLS, proxies, redirects and retries.
