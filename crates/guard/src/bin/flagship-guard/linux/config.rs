//! What `install` leaves in the pod's volume for `run`, so that the application's environment stays unchanged.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use flagship_guard::Request;

use super::args::Args;
use super::failure::{Context as _, Failure};

const FILE: &str = "config";

pub(super) struct Config {
    pub(super) address: SocketAddr,
    pub(super) key: [u8; 32],
    pub(super) pod: String,
}

impl Config {
    pub(super) fn from_args(args: &Args) -> Result<Self, Failure> {
        let pod = std::env::var("POD_UID").unwrap_or_default();
        Self::parse(args.value("--address")?, args.value("--key")?, &pod).map_err(Failure::usage)
    }

    /// Reads the file next to `program`.
    pub(super) fn read(program: &Path) -> Result<Self, Failure> {
        let path = program.with_file_name(FILE);
        let action = format!("read {}, which the init container flagship-guard writes", path.display());
        let text = fs::read_to_string(&path).context(&action)?;
        let line = |index| text.lines().nth(index).unwrap_or_default();
        Self::parse(line(0), line(1), line(2)).context(&action)
    }

    pub(super) fn install(&self, program: &Path, dir: &Path) -> Result<(), Failure> {
        let key = self.key.map(|byte| format!("{byte:02x}")).concat();
        let text = format!("{}\n{key}\n{}\n", self.address, self.pod);
        replace(&dir.join(FILE), text.as_bytes(), 0o644)
            .and_then(|()| replace(&dir.join("flagship-guard"), File::open(program)?, 0o755))
            .context(format_args!("install the guard in {}", dir.display()))
    }

    fn parse(address: &str, key: &str, pod: &str) -> Result<Self, &'static str> {
        if !Request::is_valid_pod(pod) {
            return Err("POD_UID is missing or invalid: set it to the pod's metadata.uid");
        }
        Ok(Self {
            address: address.parse().map_err(|_| "--address must be IP:PORT")?,
            key: parse_key(key).ok_or("--key must be 64 hexadecimal digits")?,
            pod: pod.to_owned(),
        })
    }
}

fn parse_key(hex: &str) -> Option<[u8; 32]> {
    let (pairs, []) = hex.as_bytes().as_chunks() else { return None };
    let digit = |byte| char::from(byte).to_digit(16);
    let bytes = pairs.iter().map(|&[high, low]| u8::try_from(digit(high)? * 16 + digit(low)?).ok());
    bytes.collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Atomic, because an init container can run again while the old file is being executed.
fn replace(path: &Path, mut content: impl Read, mode: u32) -> io::Result<()> {
    let partial = path.with_extension("partial");
    io::copy(&mut content, &mut File::create(&partial)?)?;
    fs::set_permissions(&partial, Permissions::from_mode(mode))?;
    fs::rename(partial, path)
}
