use std::time::Duration;

use flagship_guard::{Answer, Machine, Output, START_TIMEOUT};
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;

use crate::{ms, permit};

fn running(answer: Answer) -> Machine {
    let mut machine = Machine::new(ms(0));
    assert_eq!(step(&mut machine), (0, Output::Ask { new_port: true }));
    assert_eq!(machine.handle_answer(ms(5), ms(0), answer), Some(Output::Start));
    machine
}

fn step(machine: &mut Machine) -> (u64, Output) {
    let now = machine.next_timeout().unwrap();
    (now.as_millis().try_into().unwrap(), machine.handle_timeout(now).unwrap())
}

#[test]
fn it_keeps_its_port_until_a_request_is_unanswered() {
    for (valid_for, interval) in [(2000, 250), (8000, 500), (60_000, 1000)] {
        let mut machine = running(permit(valid_for, 0));
        assert_eq!(step(&mut machine), (interval, Output::Ask { new_port: false }));
        assert_eq!(step(&mut machine), (interval + 100, Output::Ask { new_port: true }));
    }
}

#[test]
fn it_looks_for_another_replica_only_when_answers_add_no_time() {
    for extends in [true, false] {
        let mut machine = running(permit(17_000, 3000));
        for _ in 0..20 {
            let (now, output) = step(&mut machine);
            assert_eq!(output, Output::Ask { new_port: !extends && now >= 7000 });
            let answer = permit(if extends { 17_000 } else { 17_000 - now }, 3000);
            assert_eq!(machine.handle_answer(ms(now), ms(now), answer), None);
        }
    }
}

/// With loss, delay, reordering, pauses and permits of any length.
#[test]
fn the_application_runs_exactly_while_it_is_permitted() {
    let mut stories = std::collections::BTreeSet::new();
    for seed in 0..500 {
        let mut rng = Pcg64::seed_from_u64(seed);
        let (loss, silent_from) = (rng.random_range(0..=10), ms(rng.random_range(0..60_000)));
        let (mut now, mut notice_at, mut deadline) = (ms(0), ms(0), ms(0));
        let (mut machine, mut in_flight, mut story) =
            (Machine::new(now), Vec::<(Duration, Duration)>::new(), Vec::new());
        while let Some(timeout) = machine.next_timeout() {
            let (limit, at_limit) = match story.last() {
                None => (START_TIMEOUT, Output::GiveUp),
                Some(Output::Start) => (notice_at, Output::Terminate),
                Some(_) => (deadline, Output::Kill),
            };
            assert!(timeout <= limit, "seed {seed}");
            in_flight.sort_by_key(|&(arrival, _)| std::cmp::Reverse(arrival));
            let arrived = in_flight.pop_if(|(arrival, _)| *arrival <= timeout.max(now));
            now = now.max(arrived.map_or(timeout, |(arrival, _)| arrival));
            if rng.random_ratio(1, 200) {
                now += ms(rng.random_range(0..20_000));
            }
            let expired = !story.is_empty() && now >= deadline;
            let mut expected = if expired { Some(Output::Kill) } else { (now >= limit).then_some(at_limit) };
            let mut output = match arrived {
                None => machine.handle_timeout(now),
                Some((_, sent)) => {
                    let answer = permit(rng.random_range(0..17_000), rng.random_range(0..4000));
                    if expected.is_none() && !story.contains(&Output::Terminate) {
                        deadline = deadline.max(sent + answer.valid_for);
                        notice_at = notice_at.max((sent + answer.valid_for).saturating_sub(answer.notice));
                        expected = (story.is_empty() && now < notice_at).then_some(Output::Start);
                    }
                    machine.handle_answer(now, sent, answer)
                }
            };
            let asks = output.take_if(|output| matches!(output, Output::Ask { .. })).is_some();
            if asks && now < silent_from && !rng.random_ratio(loss, 10) {
                in_flight.push((now + ms(rng.random_range(0..5000)), now));
            }
            assert_eq!(output, expected, "seed {seed} at {now:?}");
            story.extend(output);
        }
        stories.insert(format!("{story:?}"));
    }
    assert_eq!(Vec::from_iter(stories), ["[GiveUp]", "[Start, Kill]", "[Start, Terminate, Kill]"]);
}
