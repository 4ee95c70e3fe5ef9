//! Behaves like test/system/plugins/probe.

use std::time::Duration;
use trellis_guest::services::{ask, increment, lookup, Error};
use trellis_guest::{transform, Answer, Message, Publisher, Transform};

struct Probe;

fn describe(p: Publisher) -> String {
    [p.user(), p.account(), p.address()].into_iter().chain(p.tags()).collect::<Vec<_>>().join(" ")
}

fn call(m: &Message, publisher: Option<Publisher>) -> Result<Vec<u8>, Error> {
    Ok(match m.subject {
        b"call.lookup" => lookup("customers", m.payload)?.unwrap_or_else(|| "missing".into()),
        b"call.increment" => increment(m.payload, 1, Duration::ZERO)?.to_string().into(),
        b"call.ask" => ask(&String::from_utf8_lossy(m.payload), b"question")?,
        _ => publisher.map_or_else(|| "unknown".into(), describe).into(),
    })
}

impl Transform for Probe {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Probe)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        if m.subject == b"call.fail" {
            return answer.fail("as asked");
        }
        match call(m, answer.publisher()) {
            Ok(result) => {
                answer.replace().payload(&[&result]);
            }
            Err(error) => answer.reject(&error.0),
        }
    }
}

transform!(
    Probe,
    r#"{"transform": {"name": "probe", "hooks": ["publish"], "reads": ["subject", "payload", "publisher"],
        "summary": "calls host services", "writes": ["payload"]}}"#
);
