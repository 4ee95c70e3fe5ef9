//! Fails in the function that the subject names.

use trellis_guest::{transform, Answer, Message, Transform};

struct Stack;

#[inline(never)]
fn read_far(address: usize) -> u8 {
    unsafe { (address as *const u8).read_volatile() }
}

#[inline(never)]
fn spin(subject: &[u8]) -> u8 {
    while read_first(subject) != 0 {}
    0
}

#[inline(always)]
fn read_first(bytes: &[u8]) -> u8 {
    unsafe { bytes.as_ptr().read_volatile() }
}

#[inline(never)]
fn hoard(size: usize) -> u8 {
    read_first(&vec![1; size])
}

impl Transform for Stack {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Stack)
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        let byte = match m.subject {
            b"orders.read" => read_far(usize::MAX - m.subject.len()),
            b"orders.spin" => spin(m.subject),
            _ => hoard(m.subject.len() << 23),
        };
        answer.fail(byte);
    }
}

transform!(
    Stack,
    r#"{"transform": {"name": "stack", "hooks": ["publish"], "reads": ["subject"],
        "options": [{"name": "tenant", "type": "string"}]}}"#
);
