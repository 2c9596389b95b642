//! The certificate authority (CA) of a cluster on one machine. The CA signs the certificates of the
//! cluster's nodes and clients.
//!
//! ```text
//! tls/ca.pem        the certificate of the CA; all nodes and clients verify certificates with it
//! tls/ca.key        the private key of the CA; its holder can impersonate any node
//! tls/NAME.pem      the certificate of node NAME; all clients share client.pem
//! tls/NAME.key      the private key of that certificate
//! ```
//!
//! A cluster on several machines should use an external CA. Then no machine of the cluster has the
//! CA's key, and each machine has only the keys of its own nodes. The cluster configuration names
//! the certificate files.
//!
//! The certificates that this CA signs are valid until the year 4096. To replace them earlier,
//! create a new cluster or use an external CA.

use super::config::{ClusterConfig, NodeConfig};
use labrpc::NodeId;
use labrpc::net::check_certificate;
use labrpc::net::{Tls, TlsFiles, certificate_name};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};
use userio::{WriteRule, write_file_as};

/// The name of the client certificate.
pub(crate) const CLIENT: &str = "client";
/// The placeholder for a node's name in certificate paths.
pub(crate) const NAME_PLACEHOLDER: &str = "{name}";

/// Signs the certificates of one cluster.
pub struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    cluster: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error(
        "cannot use the CA key `{}`: {reason}",
        .path.display()
    )]
    Key { path: PathBuf, reason: String },
    #[error(
        "cannot write `{}`: {error}; check the permissions and the free space of the directory",
        .path.display()
    )]
    Write { path: PathBuf, error: io::Error },
}

impl CertificateAuthority {
    /// Creates a CA and a client certificate in `dir`, and enables TLS in the cluster
    /// configuration. Creates `dir` with mode 0700 (owner only) if it does not exist.
    ///
    /// # Errors
    /// [`CertificateError::Write`] if a file cannot be written.
    pub fn create(
        cluster: &mut ClusterConfig,
        dir: &Path,
    ) -> Result<CertificateAuthority, CertificateError> {
        let files = TlsFiles {
            ca: dir.join("ca.pem"),
            cert: dir.join(format!("{NAME_PLACEHOLDER}.pem")),
            key: dir.join(format!("{NAME_PLACEHOLDER}.key")),
        };
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| CertificateError::Write { path: dir.into(), error })?;
        let (params, key) = (ca_params(cluster.cluster), new_key());
        let certificate = params.self_signed(&key).expect("the parameters are valid");
        write(&files.ca, &certificate.pem(), 0o644)?;
        write(&ca_key_path(&files), &key.serialize_pem(), 0o600)?;
        cluster.tls = Some(files);
        let ca =
            CertificateAuthority { issuer: Issuer::new(params, key), cluster: cluster.cluster };
        ca.sign(cluster, CLIENT, None)?;
        Ok(ca)
    }

    /// Loads the CA of a cluster. Returns `None` if the cluster does not use TLS.
    ///
    /// # Errors
    /// [`CertificateError::Key`] if the key is not on this machine or is invalid.
    pub fn load(cluster: &ClusterConfig) -> Result<Option<CertificateAuthority>, CertificateError> {
        let Some(files) = &cluster.tls else { return Ok(None) };
        let loaded = CertificateAuthority::read(cluster.cluster, files);
        loaded.map(Some).map_err(|problem| CertificateError::Key {
            path: ca_key_path(files),
            reason: format!(
                "{problem}; restore the key, or sign certificates for new nodes yourself"
            ),
        })
    }

    fn read(cluster: u64, files: &TlsFiles) -> Result<CertificateAuthority, String> {
        let pem = text::read(ca_key_path(files), TextLimits::SMALL).map_err(|it| it.to_string())?;
        let key = KeyPair::from_pem(&pem).map_err(|error| error.to_string())?;
        Ok(CertificateAuthority { issuer: Issuer::new(ca_params(cluster), key), cluster })
    }

    /// Creates a key and a signed certificate for a node, in the files that the configuration
    /// names. Does nothing if the configuration has no TLS.
    ///
    /// # Errors
    /// [`CertificateError::Write`] if a file cannot be written.
    pub fn sign_node(
        &self,
        cluster: &ClusterConfig,
        node: &NodeConfig,
    ) -> Result<(), CertificateError> {
        self.sign(cluster, &node.name, Some(certificate_name(self.cluster, node.id)))
    }

    /// Certificates of nodes have a DNS name; certificates of clients have none.
    pub(crate) fn sign(
        &self,
        cluster: &ClusterConfig,
        name: &str,
        dns: Option<String>,
    ) -> Result<(), CertificateError> {
        cluster.tls_files(name).map_or(Ok(()), |files| self.sign_into(&files, name, dns))
    }

    fn sign_into(
        &self,
        files: &TlsFiles,
        name: &str,
        dns: Option<String>,
    ) -> Result<(), CertificateError> {
        let mut usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if dns.is_some() {
            usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let mut params =
            CertificateParams::new(Vec::from_iter(dns)).expect("the DNS name is valid");
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = usages;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        let key = new_key();
        let certificate = params.signed_by(&key, &self.issuer).expect("the parameters are valid");
        write(&files.cert, &certificate.pem(), 0o644)?;
        write(&files.key, &key.serialize_pem(), 0o600)
    }
}

/// Makes sure that a new node has a certificate that its peers accept, if the cluster uses TLS.
/// Keeps one that the operator has provided, and otherwise signs one.
///
/// # Errors
/// [`CertificateError::Key`] if the CA's key is missing, or no longer trusted after a CA rotation.
/// No file has changed then.
pub fn provide_certificate(
    cluster: &ClusterConfig,
    name: &str,
    node: NodeId,
) -> Result<(), CertificateError> {
    let Some(files) = cluster.tls_files(name) else { return Ok(()) };
    let check = |files: &TlsFiles| check_certificate(&Tls::load(files)?, cluster.cluster, node);
    let Err(rejection) = check(&files) else { return Ok(()) };
    let dns = certificate_name(cluster.cluster, node);
    let cannot_sign = |problem: String| {
        let [cert, key] = [&files.cert, &files.key].map(|path| path.display());
        let existing = if files.cert.exists() { format!(" ({rejection})") } else { String::new() };
        let reason = format!(
            "{problem}; use your CA to create `{cert}` and `{key}` for the DNS name {dns}, and \
             repeat the command{existing}"
        );
        CertificateError::Key { path: ca_key_path(&files), reason }
    };
    let authority = CertificateAuthority::read(cluster.cluster, &files).map_err(cannot_sign)?;
    let temporary = TlsFiles {
        ca: files.ca.clone(),
        cert: files.cert.with_extension("cert.tmp"),
        key: files.key.with_extension("key.tmp"),
    };
    authority.sign_into(&temporary, name, Some(dns.clone()))?;
    let is_trusted = check(&temporary).is_ok();
    for path in [temporary.cert, temporary.key] {
        fs::remove_file(&path).map_err(|error| CertificateError::Write { path, error })?;
    }
    if !is_trusted {
        let ca = files.ca.display();
        return Err(cannot_sign(format!("a certificate signed with it is not valid under `{ca}`")));
    }
    authority.sign_into(&files, name, Some(dns))
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system provides entropy")
}

/// The cluster configuration does not name the CA's key, because nodes do not need this key.
fn ca_key_path(files: &TlsFiles) -> PathBuf {
    files.ca.with_extension("key")
}

/// The parameters depend only on the cluster id. So `load` derives the same issuer name as
/// `create`, without reading the CA certificate.
fn ca_params(cluster: u64) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
        .distinguished_name
        .push(DnType::CommonName, format!("authority of shardlab cluster {cluster}"));
    params
}

/// Writes a file. Sets the mode when it creates the file, so that other users can never read a key.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), CertificateError> {
    write_file_as(WriteRule::Fresh(mode), path, text.as_bytes())
        .map_err(|error| CertificateError::Write { path: path.into(), error })
}

/// A key, and its certificates that expire at the start of these years, as PEM.
#[cfg(test)]
pub(crate) fn self_signed_until(years: [i32; 2]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let until = |year| {
        let mut parameters = CertificateParams::default();
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        parameters.self_signed(&key).unwrap().pem()
    };
    (key.serialize_pem(), years.map(until).concat())
}
