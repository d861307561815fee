use serde_json::json;

use super::super::compose::compose;
use super::*;

/// What the library of kubectl makes of `v: …`, sigs.k8s.io/yaml 1.6.0.
#[test]
fn values_read_as_kubectl_reads_them() {
    let table = [
        ("0644", json!(420)),
        ("0o644", json!(420)),
        ("0O17", json!(15)),
        ("-0o17", json!(-15)),
        ("00", json!(0)),
        ("0_7", json!(7)),
        ("0_8", json!(8)),
        ("0x1F", json!(31)),
        ("0x1_F", json!(31)),
        ("0x", json!("0x")),
        ("0x1p3", json!("0x1p3")),
        ("0b11", json!(3)),
        ("-0b11", json!(-3)),
        ("0b12", json!("0b12")),
        ("089", json!(89)),
        ("1_000", json!(1000)),
        ("_1", json!("_1")),
        ("1,000", json!("1,000")),
        ("1e3", json!(1000)),
        ("12e03", json!(12000)),
        ("1e", json!("1e")),
        ("1e-7", json!(1e-7)),
        ("1e18", json!(1_000_000_000_000_000_000_i64)),
        ("1e400", json!("1e400")),
        ("1.0", json!(1)),
        ("1.", json!(1)),
        (".5", json!(0.5)),
        ("+.5", json!(0.5)),
        (".5e3", json!(500)),
        (".", json!(".")),
        ("+", json!("+")),
        ("1.5", json!(1.5)),
        ("2.50_25", json!(2.5025)),
        ("-7", json!(-7)),
        ("+7", json!(7)),
        ("-0.0", json!(0)),
        ("yes", json!(true)),
        ("on", json!(true)),
        ("y", json!(true)),
        ("True", json!(true)),
        ("tRue", json!("tRue")),
        ("no", json!(false)),
        ("off", json!(false)),
        ("n", json!(false)),
        ("~", json!(null)),
        ("null", json!(null)),
        ("nUll", json!("nUll")),
        ("", json!(null)),
        ("'0644'", json!("0644")),
        ("\"yes\"", json!("yes")),
        ("1.2.3", json!("1.2.3")),
        ("1:30", json!("1:30")),
        ("100m", json!("100m")),
        ("9223372036854775807", json!(i64::MAX)),
        ("-0x8000000000000000", json!(i64::MIN)),
        ("2001-01-01", json!("2001-01-01")),
        ("2001-01-01 10:00:00", json!("2001-01-01 10:00:00")),
        ("nginx:latest", json!("nginx:latest")),
        ("=", json!("=")),
        ("<<", json!("<<")),
        ("!!str 1", json!("1")),
        ("!!str", json!("")),
        ("!!int '5'", json!(5)),
        ("!!float 5", json!(5)),
        ("!!bool yes", json!(true)),
        ("!!null ''", json!(null)),
        ("!!timestamp 2001-01-01", json!("2001-01-01")),
        ("!custom 5", json!("5")),
        ("! 5", json!("5")),
        ("!custom [5]", json!([5])),
    ];
    for (text, expected) in table {
        let (read, _) = compose(&format!("v: {text}\n"), usize::MAX).unwrap();
        assert_eq!(integral(read), json!({ "v": expected }), "{text}");
    }
    for refused in [".inf", "-.INF", ".nan", "!!int abc", "!!binary aGk="] {
        assert!(compose(&format!("v: {refused}\n"), usize::MAX).is_err(), "{refused}");
    }
}

/// The same for `…: 1`, and whether people are told.
#[test]
fn keys_read_as_kubectl_reads_them() {
    let table = [
        ("y", "true", true),
        ("on", "true", true),
        ("yes", "true", true),
        ("True", "true", true),
        ("true", "true", false),
        ("n", "false", true),
        ("off", "false", true),
        ("123", "123", false),
        ("0644", "420", true),
        ("0x1F", "31", true),
        ("1_000", "1000", true),
        ("9223372036854775807", "9223372036854775807", false),
        ("1.5", "1.5", false),
        ("1.10", "1.1", true),
        ("1e3", "1000", true),
        ("1e6", "1e+06", true),
        ("1234567.0", "1.234567e+06", true),
        ("0.00001", "1e-05", true),
        ("0.1", "0.1", false),
        ("-0.0", "-0", true),
        ("1.2.3", "1.2.3", false),
        ("2001-01-01", "2001-01-01", false),
        ("'y'", "y", false),
        ("\"123\"", "123", false),
        ("!!str 1", "1", false),
        ("? a\n", "a", false),
    ];
    for (text, expected, remark) in table {
        let (read, remarks) = compose(&format!("{text}: 1\n"), usize::MAX).unwrap();
        assert_eq!(read, json!({ expected: 1 }), "{text}");
        assert_eq!(!remarks.is_empty(), remark, "{text}: {remarks:?}");
    }
    for refused in ["null", "~", "", "{a: b}", "[a]"] {
        assert!(compose(&format!("{refused}: 1\n"), usize::MAX).is_err(), "{refused}");
    }
}
