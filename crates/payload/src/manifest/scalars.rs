//! Scalars and keys as kubectl makes JSON of them: YAML 1.1, with the exceptions of the library it uses.

use granit_parser::{ScalarStyle, Tag};
use serde_json::{Number, Value};

/// The value of a scalar, or what is wrong with it.
pub(super) fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Value, String> {
    let Some(tag) = tag else {
        return match style {
            ScalarStyle::Plain => plain(text),
            _ => Ok(text.into()),
        };
    };
    let fits: fn(&Value) -> bool = match tag.core_suffix() {
        Some("null") => Value::is_null,
        Some("bool") => Value::is_boolean,
        Some("int") => |value| value.is_i64() || value.is_u64(),
        Some("float") => Value::is_number,
        _ if tag.suffix_in_namespace("tag:yaml.org,2002:").as_deref() == Some("binary") => {
            return Err(
                "`!!binary` would decode the value, but Kubernetes expects base64: remove `!!binary`".into(),
            );
        }
        _ => return Ok(text.into()),
    };
    let value = plain(text)?;
    match fits(&value) {
        true => Ok(value),
        // The value may be a password.
        false => Err(format!("the value does not match its YAML tag `{}`: remove the tag", tag.original())),
    }
}

fn plain(text: &str) -> Result<Value, String> {
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => true.into(),
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => false.into(),
        ".nan" | ".NaN" | ".NAN" | ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" | "-.inf"
        | "-.Inf" | "-.INF" => {
            return Err(format!("`{text}` is not a valid JSON number: quote it"));
        }
        _ => number(text).map_or_else(|| text.into(), Value::Number),
    })
}

fn number(text: &str) -> Option<Number> {
    match text.bytes().next()? {
        b'.' => float(text),
        b'0'..=b'9' | b'+' | b'-' => {
            let digits = text.replace('_', "");
            integer(&digits).or_else(|| float(&digits))
        }
        _ => None,
    }
}

fn integer(text: &str) -> Option<Number> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (base, digits) = match digits.get(..2).map(str::to_ascii_lowercase).as_deref() {
        Some("0b") => (2, &digits[2..]),
        Some("0o") => (8, &digits[2..]),
        Some("0x") => (16, &digits[2..]),
        Some(_) if digits.starts_with('0') => (8, &digits[1..]),
        _ => (10, digits),
    };
    if !digits.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return None;
    }
    let amount = i128::from_str_radix(digits, base).ok()?;
    let number = if text.starts_with('-') { -amount } else { amount };
    match i64::try_from(number) {
        Ok(number) => Some(number.into()),
        // Only without a sign may a number need all 64 bits.
        Err(_) if digits.len() < text.len() && text.starts_with(['+', '-']) => None,
        Err(_) => u64::try_from(number).ok().map(Number::from),
    }
}

fn float(text: &str) -> Option<Number> {
    let written = text.bytes().all(|byte| byte.is_ascii_digit() || b".eE+-".contains(&byte));
    // One beyond all floats has no number in JSON and stays a text.
    written.then(|| text.parse().ok()).flatten().and_then(Number::from_f64)
}

/// The key that a scalar makes: JSON has only texts. `None` for what has no text.
pub(super) fn key(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) => Some(value.to_string()),
        Value::Number(number) if number.is_f64() => number.as_f64().map(float_key),
        Value::Number(number) => Some(number.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// The shortest digits that name it with half the precision, with an exponent from a million on: `1.10` is `1.1`,
/// `1e6` is `1e+06`.
fn float_key(float: f64) -> String {
    #[allow(clippy::cast_possible_truncation, reason = "kubectl makes its keys so")]
    let float = float as f32;
    let scientific = format!("{float:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    match exponent.parse::<i32>().unwrap_or_default() {
        -4..=5 => float.to_string(),
        exponent => {
            let sign = if exponent < 0 { '-' } else { '+' };
            format!("{digits}e{sign}{:02}", exponent.unsigned_abs())
        }
    }
}

/// Floats without a fraction become integers, as they do on kubectl's way through JSON: `1e3` is 1000.
pub(super) fn integral(value: Value) -> Value {
    match value {
        Value::Number(number) => match number.as_f64() {
            Some(float) if !number.is_i64() && float.fract() == 0.0 => {
                float.to_string().parse::<i64>().map_or(Value::Number(number), Value::from)
            }
            _ => Value::Number(number),
        },
        Value::Array(items) => items.into_iter().map(integral).collect(),
        Value::Object(map) => map.into_iter().map(|(key, value)| (key, integral(value))).collect(),
        other => other,
    }
}

#[cfg(test)]
#[path = "scalars_tests.rs"]
mod tests;
