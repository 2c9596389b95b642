//! The certificates of a ring, which has the same CA and the same files as a cluster.

use super::file::RingFile;
use crate::ClusterConfig;
use crate::cluster::certificate_authority::{
    CLIENT, CertificateAuthority, CertificateError, provide_certificate,
};
use crate::cluster::file::TomlTls;
use labrpc::NodeId;
use labrpc::net::{FIRST_CLIENT, TlsFiles};
use std::path::Path;

impl RingFile {
    /// Creates a CA in the directory `tls` of the ring, and certificates for clients and all nodes.
    ///
    /// # Errors
    /// [`CertificateError::Write`].
    pub fn create_certificates(&mut self) -> Result<(), CertificateError> {
        CertificateAuthority::create(&mut ClusterConfig::new(self.ring), &self.dir.join("tls"))?;
        let [ca_file, cert_file, key_file] =
            ["ca.pem", "{name}.pem", "{name}.key"].map(|name| format!("tls/{name}"));
        self.tls = Some(TomlTls { ca_file, cert_file, key_file });
        self.nodes.iter().try_for_each(|node| self.sign_node(node.id))
    }

    /// Creates the key and the certificate of a node, if the ring uses TLS.
    ///
    /// # Errors
    /// [`CertificateError`].
    pub fn sign_node(&self, id: NodeId) -> Result<(), CertificateError> {
        provide_certificate(&self.as_cluster(), &id.to_string(), id)
    }

    /// The certificate files of a node or a client, if the ring uses TLS.
    pub(super) fn tls_files(&self, id: NodeId) -> Option<TlsFiles> {
        let name = if id.0 < FIRST_CLIENT { id.to_string() } else { CLIENT.into() };
        self.as_cluster().tls_files(&name)
    }

    /// A cluster without nodes that has the same certificates.
    fn as_cluster(&self) -> ClusterConfig {
        let path = |text: &str| userio::path::resolve(&self.dir, Path::new(text));
        let tls = self.tls.as_ref().map(|TomlTls { ca_file, cert_file, key_file }| TlsFiles {
            ca: path(ca_file),
            cert: path(cert_file),
            key: path(key_file),
        });
        ClusterConfig { tls, ..ClusterConfig::new(self.ring) }
    }
}
