//! Does what the subject's last token says, with the payload as its argument.

use trellis_guest::{clock, log, metrics, random, services, state, transform, Answer, Message, Transform};

struct Services;

impl Transform for Services {
    fn open(_: &[u8]) -> Result<Self, String> {
        Ok(Services)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        let text = String::from_utf8_lossy(m.payload);
        let result = match m.subject {
            b"do.panic" => panic!("cannot handle {text}"),
            b"do.index" => m.payload[100].to_string(),
            b"do.log" => {
                log::warn(&text);
                // The logarithm has the same name in the C library as the broker's import.
                format!("{:.1}", (text.len() as f64).ln())
            }
            b"do.put" => format!("{:?}", state::put(b"key", m.payload)),
            b"do.get" => state::get(b"key").map_or("none".into(), |value| String::from_utf8(value).unwrap()),
            b"do.delete" => {
                state::delete(b"key");
                "deleted".into()
            }
            b"do.count" => metrics::count(&text, 3).to_string(),
            b"do.clock" => clock::now().as_secs().to_string(),
            b"do.random" => {
                let mut drawn = [[0; 16]; 2];
                drawn.iter_mut().for_each(|bytes| random::fill(bytes));
                (drawn[0] != drawn[1]).to_string()
            }
            b"do.sha256" => format!("{:x?}", &services::sha256(m.payload).unwrap()[..2]),
            b"do.split" => return answer.split(m.payload.chunks(1), |byte, part| part.payload(&[byte])),
            _ => return,
        };
        answer.replace().payload(&[result.as_bytes()]);
    }
}

transform!(
    Services,
    r#"{"transform": {"name": "mine", "hooks": ["publish"], "reads": ["subject", "payload"], "writes": ["payload"],
        "expansion": 1024}}"#
);
