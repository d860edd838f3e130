//! Arguments of `shoal login` and `shoal logout`.

use clap::Args;

/// Options of `login`.
#[derive(Debug, Args)]
pub struct LoginArgs {
    /// Username [default: verify the stored credentials, or prompt]
    #[arg(short, long, value_name = "NAME")]
    pub username: Option<String>,
    /// Password or token; other users of this machine can see it, so prefer --password-stdin
    #[arg(short, long, requires = "username", conflicts_with = "password_stdin", allow_hyphen_values = true)]
    pub password: Option<String>,
    /// Read the password or token from stdin instead of prompting
    #[arg(long, requires = "username")]
    pub password_stdin: bool,
    /// Registry address (HOST[:PORT])
    #[arg(default_value = "docker.io")]
    pub registry: String,
}

/// Options of `logout`.
#[derive(Debug, Args)]
pub struct LogoutArgs {
    /// Registry address (HOST[:PORT])
    #[arg(default_value = "docker.io")]
    pub registry: String,
}
