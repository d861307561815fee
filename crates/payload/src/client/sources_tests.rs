//! Sources of a payload in an API server that has one ConfigMap and one Secret.

use std::io::Write;
use std::sync::Arc;

use flagship_k8s_api::KeyRef;
use flate2::{Compression, write::GzEncoder};
use k8s_openapi::ByteString;
use kube::client::Body;

use super::*;
use crate::client::cluster::CALL_TIMEOUT;

const TEXT: &str = "# Zürich\n";

fn packed(bytes: &[u8]) -> ByteString {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    ByteString(encoder.finish().unwrap())
}

fn cluster() -> Cluster {
    let utf16 = format!("\u{feff}{TEXT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let large = packed(&vec![b'#'; MAX_TOTAL_BYTES / 2 + 1]);
    let binary =
        [("packed", packed(TEXT.as_bytes())), ("large", large), ("image", ByteString(vec![0x89, 0x50]))];
    let map = ConfigMap {
        data: Some([("plain".into(), TEXT.into())].into()),
        binary_data: Some(binary.map(|(key, value)| (key.into(), value)).into()),
        ..Default::default()
    };
    let secret = Secret { data: Some([("utf16".into(), ByteString(utf16))].into()), ..Default::default() };
    let (map, secret) = (serde_json::to_vec(&map).unwrap(), serde_json::to_vec(&secret).unwrap());
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let answer = match request.uri().path() {
            "/api/v1/namespaces/default/configmaps/one" => map.clone(),
            "/api/v1/namespaces/default/secrets/one" => secret.clone(),
            path => panic!("{path}"),
        };
        std::future::ready(Ok::<_, std::convert::Infallible>(http::Response::new(Body::from(answer))))
    });
    Cluster::new(kube::Client::new(service, "default"), CALL_TIMEOUT, Arc::new(()))
}

fn key(kind: SourceKind, key: &str) -> PayloadSource {
    let path = "spec.payloadFrom[0]".into();
    PayloadSource::Key { kind, key: KeyRef { name: "one".into(), key: key.into() }, path }
}

#[tokio::test]
async fn every_form_of_a_source_is_read() {
    let sources = [
        PayloadSource::Inline(TEXT.into()),
        key(SourceKind::ConfigMap, "plain"),
        key(SourceKind::ConfigMap, "packed"),
        key(SourceKind::Secret, "utf16"),
    ];
    let read = cluster().read_sources("default", &sources).await.unwrap();
    assert_eq!(read.iter().map(|source| source.text.as_str()).collect::<Vec<_>>(), [TEXT; 4]);
    assert_eq!(read[2].origin, "spec.payloadFrom[0] (ConfigMap default/one, key packed)");
}

#[tokio::test]
async fn what_cannot_be_a_payload_is_refused_by_name() {
    let refused = async |sources: &[PayloadSource]| {
        cluster().read_sources("default", sources).await.unwrap_err().to_string()
    };
    let image = refused(&[key(SourceKind::ConfigMap, "image")]).await;
    let expected = "spec.payloadFrom[0]: the value of \"image\" in ConfigMap default/one is neither text nor an intact gzip file: save it as UTF-8";
    assert!(image.starts_with(expected), "{image}");
    let large = key(SourceKind::ConfigMap, "large");
    assert_eq!(
        cluster().read_sources("default", std::slice::from_ref(&large)).await.map(|read| read.len()),
        Ok(1)
    );
    let together = refused(&[large.clone(), large]).await;
    assert!(together.contains("exceed 8 MiB in total, uncompressed"), "{together}");
}
