//! Writes the parts of replacements in the orders that the payload gives; see order_test.go.

use trellis_guest::{transform, Answer, Message, Transform};

struct Order;

impl Transform for Order {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Order)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        for order in m.payload.split(|&c| c == b' ') {
            let mut replacement = answer.replace();
            for (position, &digit) in order.iter().enumerate() {
                let pieces = [&m.subject[..3 + 7 * position], &[digit]];
                replacement = match digit {
                    b'0' => replacement.subject(&pieces),
                    b'1' => replacement.reply(&pieces),
                    b'2' => replacement.header(&pieces),
                    _ => replacement.payload(&pieces),
                };
            }
        }
    }
}

transform!(
    Order,
    r#"{"transform": {"name": "order", "hooks": ["publish"], "reads": ["subject", "payload"],
        "writes": ["subject", "reply", "header", "payload"], "expansion": 1024}}"#
);
