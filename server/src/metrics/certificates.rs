//! When the certificates of a node expire. A node reads its files only when it starts, so the
//! metrics describe the certificates in use, even if the files have been renewed.

use labrpc::net::TlsFiles;
use std::path::Path;
use userio::text::{self, TextLimits};
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

#[derive(Debug)]
pub(super) struct CertificateExpiry {
    /// `node`, `intermediate` or `authority`.
    pub kind: &'static str,
    /// The position in its file, from 1.
    pub position: usize,
    pub unix_seconds: u64,
}

pub(super) fn read(files: &TlsFiles) -> Vec<CertificateExpiry> {
    let mut all = read_file(&files.cert, |at| if at == 1 { "node" } else { "intermediate" });
    all.extend(read_file(&files.ca, |_| "authority"));
    all
}

/// TLS has just loaded the file, and has reported any damage.
fn read_file(path: &Path, kind: fn(usize) -> &'static str) -> Vec<CertificateExpiry> {
    let text = text::read_lossy(path, TextLimits::SMALL).unwrap_or_default();
    let blocks = pem::parse_many(text).unwrap_or_default();
    let certificates = blocks.iter().filter(|block| block.tag() == "CERTIFICATE");
    let expiries = (1..).zip(certificates).filter_map(|(position, block)| {
        let unix_seconds = not_after(block.contents()).ok()?.try_into().unwrap_or(0);
        Some(CertificateExpiry { kind: kind(position), position, unix_seconds })
    });
    expiries.collect()
}

/// The end of a certificate's validity (RFC 5280, §4.1). rustls does not disclose it.
fn not_after(certificate: &[u8]) -> ASN1Result<i64> {
    let signed = yasna::parse_der(certificate, |all| field(all, 0))?;
    // After the serial number, the algorithm and the issuer.
    let validity = yasna::parse_der(&signed, |signed| field(signed, 3))?;
    let end = yasna::parse_der(&validity, |validity| field(validity, 1))?;
    yasna::parse_der(&end, |time| match time.lookahead_tag()? {
        TAG_UTCTIME => Ok(time.read_utctime()?.datetime().unix_timestamp()),
        _ => Ok(time.read_generalized_time()?.datetime().unix_timestamp()),
    })
}

/// A field of a sequence; empty if it is missing. The optional version does not count.
fn field(sequence: BERReader<'_, '_>, nth: usize) -> ASN1Result<Vec<u8>> {
    let fields = sequence.collect_sequence_of(|it| Ok((it.lookahead_tag()?, it.read_der()?)))?;
    let mut fields = fields.into_iter().filter(|(tag, _)| *tag != Tag::context(0));
    Ok(fields.nth(nth).map(|(_, bytes)| bytes).unwrap_or_default())
}
