//! Command-line options for certificates.

use super::CliError;
use clap::Args;
use server::TlsFiles;
use std::path::PathBuf;

#[derive(Args, Clone, Default)]
pub struct TlsArgs {
    /// Use TLS on the node port, and verify certificates with this CA certificate (PEM). Requires
    /// --cert-file and --key-file.
    #[arg(long, global = true, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Present this certificate (PEM).
    #[arg(long, global = true, value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// Use this private key for the certificate (PEM).
    #[arg(long, global = true, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

impl TlsArgs {
    /// Returns the files, or `None` without these options.
    pub fn files(&self) -> Result<Option<TlsFiles>, CliError> {
        match (self.ca_file.clone(), self.cert_file.clone(), self.key_file.clone()) {
            (None, None, None) => Ok(None),
            (Some(ca), Some(cert), Some(key)) => Ok(Some(TlsFiles { ca, cert, key })),
            _ => Err(CliError::usage("TLS needs all of --ca-file, --cert-file and --key-file")),
        }
    }
}
