//! The tables of `ring.toml` that a cluster's file has too. Programs construct a [`RingFile`] from
//! its fields, so it cannot gain these.

use super::file::{PAGE, RING_FILE, RingFile};
use crate::cluster::certificate_authority::{
    CLIENT, CertificateAuthority, CertificateError, provide_certificate,
};
use crate::cluster::file::TomlTls;
use crate::files::{ConfigError, parse_toml};
use crate::{ClusterConfig, StorageConfig};
use labrpc::NodeId;
use labrpc::net::{FIRST_CLIENT, TlsFiles};
use serde::{Deserialize, Serialize};
use std::path::Path;
use userio::text::{self, TextLimits};

/// The engine and the certificates of a ring's nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RingSettings {
    #[serde(skip_serializing_if = "is_default")]
    pub storage: StorageConfig,
    tls: Option<TomlTls>,
    #[serde(skip_serializing_if = "is_default")]
    http: RingHttp,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RingHttp {
    tls: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Turns on `tls` in `[http]`.
pub fn enable_https(settings: &mut RingSettings) {
    settings.http.tls = true;
}

impl RingSettings {
    /// Reads the file in a directory. A ring that a program configures without one has the
    /// defaults.
    ///
    /// # Errors
    /// [`ConfigError`] if the file is unreadable or invalid.
    pub fn load(dir: &Path) -> Result<RingSettings, ConfigError> {
        let path = dir.join(RING_FILE);
        let parsed = match text::read(&path, TextLimits::SMALL) {
            Ok(text) => RingSettings::parse(&text),
            Err(_) if path.try_exists().is_ok_and(|exists| !exists) => Ok(RingSettings::default()),
            Err(error) => Err(error.to_string()),
        };
        parsed.map_err(|problem| ConfigError { location: path.display().to_string(), problem })
    }

    pub(super) fn parse(text: &str) -> Result<RingSettings, String> {
        let settings: RingSettings = parse_toml(text, PAGE)?;
        settings.check().map(|()| settings)
    }

    /// # Errors
    /// What is wrong with the settings, in one line.
    pub fn check(&self) -> Result<(), String> {
        if self.http.tls && !self.has_tls() {
            return Err("`tls` of `[http]` needs the certificates of `[tls]`: add them".into());
        }
        self.storage.check()
    }

    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    pub(super) fn has_https(&self) -> bool {
        self.http.tls
    }

    /// Creates a CA in the directory `tls` of the ring, and certificates for clients and all nodes.
    ///
    /// # Errors
    /// [`CertificateError::Write`].
    pub fn create_certificates(&mut self, file: &RingFile) -> Result<(), CertificateError> {
        CertificateAuthority::create(&mut ClusterConfig::new(file.ring), &file.dir.join("tls"))?;
        let [ca_file, cert_file, key_file] =
            ["ca.pem", "{name}.pem", "{name}.key"].map(|name| format!("tls/{name}"));
        self.tls = Some(TomlTls { ca_file, cert_file, key_file });
        file.nodes.iter().try_for_each(|node| self.sign_node(file, node.id))
    }

    /// Creates the key and the certificate of a node, if the ring uses TLS.
    ///
    /// # Errors
    /// [`CertificateError`].
    pub fn sign_node(&self, file: &RingFile, id: NodeId) -> Result<(), CertificateError> {
        provide_certificate(&self.as_cluster(file), &id.to_string(), id)
    }

    /// The certificate files of a node or a client, if the ring uses TLS.
    pub(super) fn tls_files(&self, file: &RingFile, id: NodeId) -> Option<TlsFiles> {
        let name = if id.0 < FIRST_CLIENT { id.to_string() } else { CLIENT.into() };
        self.as_cluster(file).tls_files(&name)
    }

    /// A cluster without nodes that has the same certificates.
    fn as_cluster(&self, file: &RingFile) -> ClusterConfig {
        let path = |text: &str| userio::path::resolve(&file.dir, Path::new(text));
        let tls = self.tls.as_ref().map(|TomlTls { ca_file, cert_file, key_file }| TlsFiles {
            ca: path(ca_file),
            cert: path(cert_file),
            key: path(key_file),
        });
        ClusterConfig { tls, ..ClusterConfig::new(file.ring) }
    }
}
