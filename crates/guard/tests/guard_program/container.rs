use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;

use flagship_guard::{Answer, Request};

use crate::permit;
use crate::pod::{GUARD, HOUR, Pod, until};

const IDLE: &str = "sleep 600 & echo ready; while :; do wait; done";

#[test]
fn install_can_run_again_beside_a_running_guard() {
    let pod = Pod::installed();
    let _running = pod.sh(IDLE);
    pod.serve_until_printed(permit(HOUR, 0), "ready");
    assert_eq!(pod.finish(pod.init("install --dir .")), 0);
    let mode = |file| pod.dir.path().join(file).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(["flagship-guard", "config"].map(mode), [0o755, 0o644]);
}

#[test]
fn a_probe_passes_without_a_permit() {
    // Some machines have no IPv6.
    for socket in UdpSocket::bind("[::1]:0").into_iter().chain([UdpSocket::bind("127.0.0.1:0").unwrap()]) {
        let pod = Pod::on(socket);
        let mut probe = pod.init("probe");
        let request = Request::decode(&pod.next_request().0).unwrap();
        assert_eq!((request.pod.as_str(), request.probe), ("pod-1", true));
        assert_eq!(pod.serve_until(Answer::default(), || probe.code()), 0);
    }
}

#[test]
fn nothing_starts_without_a_usable_permit_and_sigterm_ends_the_wait() {
    let pod = Pod::installed();
    for install in [true, false] {
        let container = if install { pod.init("install --dir .") } else { pod.sh("echo started") };
        pod.answer(&pod.next_request(), permit(HOUR, 0), 2);
        pod.answer(&pod.next_request(), permit(HOUR, HOUR), 1);
        pod.next_request();
        container.signal("TERM");
        assert_eq!((container.wait(), pod.read("out").as_str()), (143, ""));
    }
}

#[test]
fn retries_use_new_ports_and_a_late_answer_selects_its_port() {
    let pod = Pod::installed();
    let _container = pod.sh(IDLE);
    let [first, second] = [pod.next_request(), pod.next_request()];
    assert!(first.0 != second.0 && first.1 != second.1);
    pod.answer(&first, permit(HOUR, 0), 1);
    until("the port is used again", || pod.request().filter(|asked| asked.1 == first.1));
}

#[test]
fn referrals_lead_to_a_replica_that_the_service_does_not_route_to() {
    let pod = Pod::installed();
    let [hung, standby, active] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"].map(|ip| pod.replica(ip));
    let container = pod.sh("exit 7");
    pod.refer_to(&[&standby, &hung]);
    standby.refer_to(&[&hung, &active]);
    assert_eq!(active.finish(container), 7);
}

#[test]
fn the_application_starts_as_it_would_unguarded() {
    let pod = Pod::installed();
    for command in [
        &["env"][..],
        &["grep", "-E", "^(Sig(Blk|Ign)|Umask|.id:.0)", "/proc/self/status"],
        &["ls", "/proc/self/fd"],
        &["readlink", "/proc/self/cwd", "/proc/self/fd/0"],
        &["echo", "--", "", "--termination-log"],
    ] {
        assert_eq!(pod.unguarded(command).wait(), 0);
        let unguarded = pod.read("out");
        assert_eq!(pod.finish(pod.run(command)), 0);
        assert!(pod.read("out") == unguarded, "{command:?}");
    }
}

#[test]
fn the_exit_code_and_the_termination_message_are_the_applications() {
    let pod = Pod::installed();
    for (script, code) in [("echo mine >log; exit 7", 7), ("kill -KILL $$", 137), ("kill -37 $$", 165)] {
        assert_eq!(pod.finish(pod.sh(script)), code);
    }
    assert_eq!(pod.finish(pod.run(&["./missing"])), 127);
    assert_eq!(pod.finish(pod.run(&["./config"])), 126);
    assert_eq!(pod.read("log"), "mine\n");
}

/// PostgreSQL does not start if another process or thread has the PID in its stale `postmaster.pid`.
#[test]
fn the_guard_takes_no_pid_but_its_own_and_reaps_orphans() {
    let pod = Pod::installed();
    let script = "(true & true & sh -c 'sleep 0.1; kill -37 $$' &)
        until set -- /proc/[0-9]*/task/*; [ $# = 2 ]; do sleep 0.02; done; echo $@";
    assert_eq!(pod.finish(pod.sh(script)), 0);
    assert_eq!(pod.read("out"), "/proc/1/task/1 /proc/2/task/2\n");
}

#[test]
fn handled_signals_are_forwarded_and_others_are_discarded_as_for_pid_1() {
    let pod = Pod::installed();
    let container = pod.sh(&format!("trap 'exit 5' 37; {IDLE}"));
    pod.serve_until_printed(permit(HOUR, 0), "ready");
    container.await_sleep_in("sigsuspend");
    container.signal("TERM");
    container.signal("37");
    assert_eq!(container.wait(), 5);
}

#[test]
fn an_application_in_sigwait_gets_its_signal() {
    let pod = Pod::installed();
    let script =
        "from signal import *; pthread_sigmask(SIG_BLOCK, [15]); print('ready'); exit(int(sigwait([15])))";
    let container = pod.run(&["python3", "-uc", script]);
    pod.serve_until_printed(permit(HOUR, 0), "ready");
    container.await_sleep_in("sigtimedwait");
    container.signal("TERM");
    assert_eq!(container.wait(), 15);
}

#[test]
fn a_clean_exit_after_the_notice_is_a_failure() {
    let pod = Pod::installed();
    let container = pod.sh(&format!("trap 'echo stopping; exit 0' TERM; {IDLE}"));
    pod.serve_until_printed(permit(HOUR + 2000, HOUR), "ready");
    assert_eq!((container.wait(), pod.read("out").as_str()), (88, "ready\nstopping\n"));
    assert!(pod.read("log").starts_with("flagship-guard: stopped the container"));
}

#[test]
fn the_deadline_holds_during_termination_and_with_a_full_stderr() {
    let pod = Pod::installed();
    let container = pod.sh(&format!("trap 'echo stopping' TERM; cat /dev/zero >&2 & {IDLE}"));
    pod.serve_until_printed(permit(2000, 0), "ready");
    container.signal("TERM");
    pod.serve_until_printed(permit(2000, 0), "stopping");
    assert_eq!(container.wait(), 88);
    let log = pod.read("log");
    assert!(log.starts_with("flagship-guard: killed the container") && log.contains("127.0.0.1"), "{log}");
}

#[test]
fn wrong_use_is_refused() {
    let pod = Pod::installed();
    for (line, code, cause) in [
        ("./flagship-guard run --termination-log log -- true; exit $?", 2, "not PID 1"),
        ("\"$0\" probe --termination-log log --address name:1 --key 00", 2, "--address must"),
        ("\"$0\" probe --termination-log log --address 127.0.0.1:1 --key é0", 2, "--key must"),
        ("POD_UID= \"$0\" probe --termination-log log --address a --key a", 2, "POD_UID"),
        ("\"$0\" run -- 2>log", 2, "usage"),
        ("rm config; exec ./flagship-guard run --termination-log log -- true", 1, "cannot read"),
    ] {
        assert_eq!(pod.unguarded(&["sh", "-c", line, GUARD]).wait(), code, "{line}");
        assert!(pod.read("log").contains(cause), "{line}: {}", pod.read("log"));
    }
}
