//! Does what the letters of the payload say; see publish_test.go.

use trellis_guest::{transform, Answer, Message, Publication, Transform};

struct Publish;

impl Transform for Publish {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Publish)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        let plain = Publication { subject: b"audit.plain", payload: m.subject, ..Default::default() };
        let header = b"NATS/1.0\r\nA: b\r\n\r\n";
        let full = Publication { subject: b"audit.full", header, qos: 1, retain: true, ..Default::default() };
        for letter in m.payload {
            match letter {
                b'p' => answer.publish(&plain),
                b'q' => answer.publish(&full),
                b'r' => {
                    answer.replace().payload(&[b"xy"]);
                    answer.publish(&plain);
                }
                b'd' => answer.drop(),
                b'f' => answer.fail("as asked"),
                _ => answer.keep(),
            }
        }
    }
}

transform!(
    Publish,
    r#"{"transform": {"name": "publish", "hooks": ["publish"], "reads": ["subject", "payload"],
        "writes": ["payload"], "expansion": 4}}"#
);
