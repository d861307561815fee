//! A pod for the real binary: a volume, user and PID namespaces, and a socket on which the test acts as the daemon.

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use flagship_guard::{Answer, MAX_PACKET, Referral};
use tempfile::TempDir;

use crate::{hex, keys, ms, permit, signed};

pub(crate) const GUARD: &str = env!("CARGO_BIN_EXE_flagship-guard");
pub(crate) const HOUR: u64 = 3_600_000;

pub(crate) type Asked = (Vec<u8>, SocketAddr);

pub(crate) struct Pod {
    pub(crate) dir: TempDir,
    socket: UdpSocket,
}

pub(crate) struct Container(Child);

pub(crate) fn until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = check() {
            return found;
        }
        assert!(started.elapsed() < ms(60_000), "timed out: {what}");
        std::thread::sleep(ms(5));
    }
}

impl Pod {
    pub(crate) fn on(socket: UdpSocket) -> Self {
        socket.set_nonblocking(true).unwrap();
        Self { dir: TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(), socket }
    }

    pub(crate) fn installed() -> Self {
        let pod = Self::on(UdpSocket::bind("127.0.0.1:0").unwrap());
        assert_eq!(pod.finish(pod.init("install --dir .")), 0);
        pod
    }

    /// Runs `command` as PID 1. Its stderr is a pipe that is never read.
    pub(crate) fn unguarded(&self, command: &[&str]) -> Container {
        while self.request().is_some() {}
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--pid", "--kill-child", "--mount-proc"]).args(command);
        unshare.current_dir(&self.dir).env("POD_UID", "pod-1").stdin(Stdio::null()).stderr(Stdio::piped());
        Container(unshare.stdout(fs::File::create(self.dir.path().join("out")).unwrap()).spawn().unwrap())
    }

    pub(crate) fn init(&self, verb: &str) -> Container {
        let (address, key) = (self.socket.local_addr().unwrap(), hex(&*keys(1).pk));
        let line =
            format!("umask 077; exec \"$0\" {verb} --address '{address}' --key {key} --termination-log log");
        self.unguarded(&["sh", "-c", &line, GUARD])
    }

    pub(crate) fn run(&self, command: &[&str]) -> Container {
        self.unguarded(&[&["./flagship-guard", "run", "--termination-log", "log", "--"], command].concat())
    }

    pub(crate) fn sh(&self, script: &str) -> Container {
        self.run(&["sh", "-c", script])
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).unwrap_or_default()
    }

    pub(crate) fn request(&self) -> Option<Asked> {
        let mut buffer = [0; MAX_PACKET];
        self.socket.recv_from(&mut buffer).ok().map(|(length, from)| (buffer[..length].to_vec(), from))
    }

    pub(crate) fn next_request(&self) -> Asked {
        until("a request", || self.request())
    }

    pub(crate) fn answer(&self, (request, from): &Asked, answer: Answer, key: u8) {
        self.socket.send_to(&signed(answer, request, key), from).unwrap();
    }

    /// Another replica of the daemon: the same port on another loopback address.
    pub(crate) fn replica(&self, ip: &str) -> Self {
        Self::on(UdpSocket::bind((ip, self.socket.local_addr().unwrap().port())).unwrap())
    }

    pub(crate) fn refer_to(&self, replicas: &[&Self]) {
        let (request, from) = self.next_request();
        let replicas = replicas.iter().map(|replica| replica.socket.local_addr().unwrap().ip()).collect();
        self.socket.send_to(&Referral { replicas }.encode(&request), from).unwrap();
    }

    pub(crate) fn serve_until<T>(&self, answer: Answer, mut check: impl FnMut() -> Option<T>) -> T {
        until("a condition, while granting permits", || {
            self.request().inspect(|asked| self.answer(asked, answer, 1));
            check()
        })
    }

    pub(crate) fn serve_until_printed(&self, answer: Answer, text: &str) {
        self.serve_until(answer, || self.read("out").contains(text).then_some(()));
    }

    /// Grants permits until the container exits.
    pub(crate) fn finish(&self, mut container: Container) -> i32 {
        self.serve_until(permit(HOUR, 0), || container.code())
    }
}

impl Container {
    pub(crate) fn code(&mut self) -> Option<i32> {
        self.0.try_wait().unwrap().map(|status| status.code().unwrap())
    }

    pub(crate) fn wait(mut self) -> i32 {
        until("the container exits", || self.code())
    }

    /// Signals PID 1 from outside, as a container runtime does.
    pub(crate) fn signal(&self, signal: &str) {
        let line = format!("kill -{signal} {}", child_of(self.0.id()));
        assert!(Command::new("sh").args(["-c", &line]).status().unwrap().success());
    }

    pub(crate) fn await_sleep_in(&self, kernel_function: &str) {
        let file = format!("/proc/{}/wchan", child_of(child_of(self.0.id())));
        until(kernel_function, || fs::read_to_string(&file).unwrap().contains(kernel_function).then_some(()));
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn child_of(parent: u32) -> u32 {
    let line = format!("\nPPid:\t{parent}\n");
    let mut all =
        fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    all.find(|pid| {
        fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|status| status.contains(&line))
    })
    .unwrap()
}
