//! What the files with a member's certificates are called.

/// The names in one directory, which depend on who writes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TlsNames {
    /// The member's certificate, then those between it and its authority.
    pub certificate: &'static str,
    /// Its private key.
    pub key: &'static str,
    /// The authorities that it trusts.
    pub authorities: &'static str,
}

impl TlsNames {
    /// As in a Secret of Kubernetes.
    pub const SECRET: Self = Self { certificate: "tls.crt", key: "tls.key", authorities: "ca.crt" };
    /// Those of a Secret, of spiffe-helper, and of `spire-agent api fetch x509 -write`.
    pub const ALL: [Self; 3] = [
        Self::SECRET,
        Self { certificate: "svid.pem", key: "svid_key.pem", authorities: "svid_bundle.pem" },
        Self { certificate: "svid.0.pem", key: "svid.0.key", authorities: "bundle.0.pem" },
    ];
    /// Optional beside any of them: further authorities, for an issuer that writes only its own.
    pub const ALSO_TRUSTED: &str = "trust.crt";

    /// The first whose certificate exists; without any, those of a Secret.
    pub fn find(exists: impl Fn(&str) -> bool) -> Self {
        Self::ALL.into_iter().find(|names| exists(names.certificate)).unwrap_or(Self::SECRET)
    }

    /// What to do about a bad certificate, if `flagship pki` did not make it: one of that would not be trusted.
    pub fn advice(self) -> Option<&'static str> {
        (self != Self::SECRET)
            .then_some("SPIRE should renew it: check the SPIRE agent and the helper that writes these files")
    }
}
