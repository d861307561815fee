//! What an administrator allows the MultiClusters of one daemon to do.

use std::str::FromStr;

use http::Uri;

use crate::Destination;

/// Limits for all MultiClusters of a daemon. The default sets none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lockdown {
    /// The ServiceAccount of a MultiCluster's namespace that applies its payload if it names none.
    pub default_service_account: Option<String>,
    /// Where hooks may be sent; empty: anywhere.
    pub hook_urls: Vec<HookUrlPattern>,
}

impl Lockdown {
    /// With the default ServiceAccount. A kubeconfig is the tenant's own credential, and stays as it is.
    pub fn restrict(&self, destination: &Destination) -> Destination {
        let mut destination = destination.clone();
        if destination == Destination::default() {
            destination.service_account.clone_from(&self.default_service_account);
        }
        destination
    }

    /// Whether a hook may be sent to this URL.
    pub fn allows_hook(&self, url: &str) -> bool {
        self.hook_urls.is_empty()
            || Url::parse(url).is_some_and(|url| self.hook_urls.iter().any(|pattern| pattern.matches(&url)))
    }
}

/// `SCHEME://HOST[:PORT][/PATH]`, where the host may begin with `*.`; or `none`, which matches nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookUrlPattern(Option<Url>);

impl FromStr for HookUrlPattern {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "none" {
            return Ok(Self(None));
        }
        let is_valid = |url: &Url| {
            let host = url.host.strip_prefix("*.").unwrap_or(&url.host);
            !host.is_empty()
                && !host.contains(['*', ','])
                && !url.path.contains('*')
                && is_plain(&url.path)
                && !text.contains(['?', '#'])
        };
        Url::parse(text).filter(is_valid).map(|url| Self(Some(url))).ok_or(
            "expected \"none\", or http[s]://HOST[:PORT][/PATH] without a user name or query; a wildcard \
             (*.) is allowed only at the start of the host",
        )
    }
}

impl HookUrlPattern {
    fn matches(&self, url: &Url) -> bool {
        let Some(Url { is_https, host, port, path }) = &self.0 else { return false };
        let is_host = match host.strip_prefix('*') {
            Some(domain) => url.host.strip_suffix(domain).is_some_and(|labels| !labels.is_empty()),
            None => url.host == *host,
        };
        let is_below = |rest: &str| (rest.is_empty() || rest.starts_with('/')) && is_plain(rest);
        let is_path = path.is_empty() || url.path.strip_prefix(path.as_str()).is_some_and(is_below);
        (url.is_https, url.port) == (*is_https, *port) && is_host && is_path
    }
}

/// The parts that decide where a request goes, read by the parser that the request is sent with.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Url {
    is_https: bool,
    /// In lower case.
    host: String,
    port: u16,
    /// Without a slash at the end.
    path: String,
}

impl Url {
    fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let (is_https, default_port) = match uri.scheme_str()? {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        let (authority, host) = (uri.authority()?.as_str(), uri.host()?);
        // Anything but a port beside the host, such as a user name, is refused.
        let port = match authority.strip_prefix(host)? {
            "" => default_port,
            rest => rest.strip_prefix(':')?.parse().ok()?,
        };
        let path = uri.path().trim_end_matches('/').to_owned();
        Some(Self { is_https, host: host.to_ascii_lowercase(), port, path })
    }
}

/// Whether no server can resolve the path to one above it: it has no `..`, also not encoded or with a parameter.
fn is_plain(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    !["\\", "%2e", "%2f", "%5c", "%25"].iter().any(|escape| path.contains(escape))
        && !path.split('/').any(|segment| segment.starts_with(".."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KubeConfigRef;

    fn allowing(pattern: &str) -> Lockdown {
        Lockdown { hook_urls: vec![pattern.parse().unwrap()], ..Lockdown::default() }
    }

    #[test]
    fn a_pattern_matches_whole_hosts_and_path_segments() {
        let lockdown = allowing("https://example.com/hooks/");
        for url in ["https://example.com/hooks", "https://EXAMPLE.com:443/hooks/a/b?next=../c"] {
            assert!(lockdown.allows_hook(url), "{url}");
        }
        for url in [
            "https://example.com.evil/hooks",
            "https://evilexample.com/hooks",
            "https://www.example.com/hooks",
            "https://example.com@evil.test/hooks",
            "https://example.com:443@evil.test/hooks",
            "https://example.com@example.com/hooks",
            "https://evil.test/https://example.com/hooks",
            "https://evil.test#example.com/hooks",
            "http://example.com/hooks",
            "http://example.com:443/hooks",
            "https://example.com:8443/hooks",
            "https://example.com:99999/hooks",
            "https://example.com/",
            "https://example.com/hooks-admin",
            "https://example.com/hooks/../admin",
            "https://example.com/hooks/..;/admin",
            "https://example.com/hooks/%2E%2e/admin",
            "https://example.com/hooks/a%2f..%2f..%2fadmin",
            "https://example.com/hooks/%252e%252e/admin",
            "",
        ] {
            assert!(!lockdown.allows_hook(url), "{url}");
        }
    }

    #[test]
    fn a_wildcard_matches_subdomains_only() {
        let lockdown = allowing("http://*.ops.svc:8080");
        assert!(lockdown.allows_hook("http://fence.ops.svc:8080/any%2Fpath"));
        for host in ["ops.svc", ".ops.svc", "fence.devops.svc", "fence.ops.svc.evil"] {
            assert!(!lockdown.allows_hook(&format!("http://{host}:8080/")), "{host}");
        }
    }

    #[test]
    fn hooks_are_free_by_default_and_can_be_switched_off() {
        let url = "http://[::1]:8080/fence";
        assert!(Lockdown::default().allows_hook(url) && allowing("http://[::1]:8080").allows_hook(url));
        assert!(!allowing("none").allows_hook(url));
    }

    #[test]
    fn a_pattern_that_would_not_do_what_it_seems_to_is_refused() {
        for text in [
            "",
            "example.com",
            "ftp://example.com",
            "https://*",
            "https://*.",
            "https://*example.com",
            "https://user@example.com",
            "https://example.com/*",
            "https://example.com/?token=1",
            "https://a.example.com,https://b.example.com",
        ] {
            assert!(text.parse::<HookUrlPattern>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_default_account_replaces_only_the_daemons_own_permissions() {
        let lockdown = Lockdown { default_service_account: Some("tenant".into()), ..Lockdown::default() };
        assert_eq!(lockdown.restrict(&Destination::default()).service_account.as_deref(), Some("tenant"));
        let named = Destination { service_account: Some("shop".into()), kube_config: None };
        let remote = Destination { service_account: None, kube_config: Some(KubeConfigRef::default()) };
        assert_eq!([lockdown.restrict(&named), lockdown.restrict(&remote)], [named, remote]);
    }
}
