//! Objects and files that release 4e222293 wrote open whole in this build, and an upgrade leaves its payload and its database
//! alone.

mod database;
mod payload;
mod records;

use serde_json::Value;

fn sample(file: &str) -> Value {
    crate::read(&format!("4e222293/{file}.json"))
}
