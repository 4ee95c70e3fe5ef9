use trellis_guest::testing::{self, Client, Outcome, OwnedMessage, Published};
use trellis_guest::{clock, log, metrics, services, state, Answer, Message, Publication, Transform};

struct Probe;

impl Transform for Probe {
    fn open(_: &[u8]) -> Result<Self, String> {
        Ok(Probe)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        match m.subject {
            b"drop" => answer.drop(),
            b"who" => answer.reject(answer.publisher().map_or("nobody", |p| p.user())),
            b"ask" => answer.fail(services::ask("a", b"").unwrap_err()),
            b"split" => {
                answer.replace().subject(&[b"one"]);
                answer.replace().reply(&[]).payload(&[b"two"]);
            }
            b"bytes" => answer.split(m.payload.chunks(1), |byte, part| part.payload(&[byte])),
            b"audit" | b"audit.fail" => {
                answer.publish(&Publication { subject: b"a", payload: m.payload, qos: 1, ..Default::default() });
                if m.subject == b"audit.fail" {
                    answer.fail("as asked");
                }
            }
            b"twice" => {
                answer.keep();
                answer.drop();
            }
            _ => {}
        }
    }
}

fn message(subject: &str) -> Message<'_> {
    Message { subject: subject.as_bytes(), reply: b"r", header: b"", payload: b"p" }
}

#[test]
fn every_result_is_decoded() {
    let run = |subject| testing::transform(&mut Probe, &message(subject));
    let owned = |subject: &str, reply: &str, payload: &str| OwnedMessage {
        subject: subject.into(),
        reply: reply.into(),
        header: vec![],
        payload: payload.into(),
    };
    assert_eq!(run("other"), Outcome::Kept);
    assert_eq!(run("drop"), Outcome::Dropped);
    assert_eq!(run("who"), Outcome::Rejected("nobody".into()));
    assert_eq!(run("ask"), Outcome::Failed("a unit test has no host services".into()));
    assert_eq!(run("split"), Outcome::Replaced(vec![owned("one", "r", "p"), owned("split", "", "two")]));
    let bytes = |payload| testing::transform(&mut Probe, &Message { payload, ..message("bytes") });
    assert_eq!(bytes(b"ab"), Outcome::Replaced(vec![owned("bytes", "r", "a"), owned("bytes", "r", "b")]));
    assert_eq!(bytes(b""), Outcome::Dropped);
    let ann = Client { user: "ann", ..Client::default() };
    assert_eq!(testing::transform_from(&mut Probe, &message("who"), &ann), Outcome::Rejected("ann".into()));
}

#[test]
fn publications_are_no_results() {
    assert_eq!(testing::transform(&mut Probe, &message("audit")), Outcome::Kept);
    let want = Published { subject: "a".into(), payload: "p".into(), qos: 1, ..Default::default() };
    assert_eq!(testing::publications(&mut Probe, &message("audit")), [want]);
    assert_eq!(testing::publications(&mut Probe, &message("audit.fail")), []);
}

#[test]
#[should_panic(expected = "another result")]
fn two_results_are_refused() {
    testing::transform(&mut Probe, &message("twice"));
}

#[test]
fn grants_work_without_a_broker() {
    log::info("a line");
    assert!(metrics::count("orders", 1) && !clock::now().is_zero());
    state::put(b"key", &[7; 100]).unwrap();
    assert_eq!(state::get(b"key"), Some(vec![7; 100]));
    state::delete(b"key");
    assert_eq!(state::get(b"key"), None);
}
