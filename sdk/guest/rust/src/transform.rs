//! Transforms of messages.

use crate::answer::Answer;
use crate::fields::{Fields, Writer};
use crate::guest::{begin, end, number, Served, HEADER};
use alloc::string::String;
use alloc::vec::Vec;

/// A message. Parts that are absent, or that the manifest does not list in "reads", are empty.
#[derive(Clone, Copy, Default)]
pub struct Message<'a> {
    /// The subject.
    pub subject: &'a [u8],
    /// The reply subject.
    pub reply: &'a [u8],
    /// The raw header block.
    pub header: &'a [u8],
    /// The body, without the header block.
    pub payload: &'a [u8],
}

/// A transform. Export it with [`transform!`](crate::transform!).
pub trait Transform: Sized {
    /// Opens the driver with its settings, a JSON object, or returns why they are invalid.
    fn open(settings: &[u8]) -> Result<Self, String>;

    /// Records the result for a message. A message without a result is kept.
    fn message(&mut self, m: &Message, answer: &mut Answer);
}

#[doc(hidden)]
pub struct Transformer<T>(pub T);

impl<T: Transform> Served for Transformer<T> {
    fn open(settings: &[u8]) -> Result<Self, String> {
        T::open(settings).map(Transformer)
    }

    fn answer(&mut self, _: u16, _: Fields, _: &mut Writer) -> Result<(), String> {
        Err(String::from("not supported"))
    }
}

const KIND_ANSWERS: u8 = 2;
const LENGTHS: usize = 16;

/// Decodes a message and returns it with the remaining bytes.
pub(crate) fn read(b: &[u8]) -> (Message<'_>, &[u8]) {
    let (lengths, mut rest) = b.split_at(LENGTHS);
    let mut part = |n: usize| {
        let (part, behind) = rest.split_at(number(lengths, 4 * n));
        rest = behind;
        part
    };
    let m = Message { subject: part(0), reply: part(1), header: part(2), payload: part(3) };
    (m, rest)
}

#[doc(hidden)]
pub fn transform<T: Transform>(transform: &mut T, question: &[u8], out: &mut Vec<u8>) {
    begin(out, KIND_ANSWERS, 0);
    let (context, mut rest) = read(&question[HEADER..]);
    let mut answer = Answer::new(out, context.payload);
    for _ in 1..number(question, 8) {
        let (m, behind) = read(rest);
        rest = behind;
        let before = answer.count();
        transform.message(&m, &mut answer);
        if answer.failed() {
            break; // no item may follow a failure
        }
        if answer.count() == before {
            answer.keep();
        }
        answer.next();
    }
    let count = answer.count();
    let (publications, published) = answer.into_publications();
    if published > 0 {
        let results = out.split_off(HEADER); // they come last, since no item may follow a failure
        out.extend_from_slice(&publications);
        out.extend_from_slice(&results);
    }
    end(out, count + published);
}

/// Exports a type that implements [`Transform`] as a guest, with its manifest.
#[macro_export]
macro_rules! transform {
    ($type:ty, $manifest:expr) => {
        $crate::guest!($crate::Transformer<$type>, $manifest);

        #[unsafe(no_mangle)]
        extern "C" fn trellis_transform(size: usize) -> *const u8 {
            unsafe { TRELLIS_BUFFER.get() }.answer(size, |question, out| {
                let served = unsafe { TRELLIS_SERVED.get() }.as_mut().expect("the driver is open");
                $crate::transform(&mut served.0, question, out)
            })
        }
    };
}
