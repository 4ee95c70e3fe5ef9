//! Lets in who knows a phrase, under any name.

use trellis_guest::{authenticate, Attempt, Authenticate, FullIdentity, Json, Reason, Verdict};

struct Phrase {
    text: String,
}

impl Authenticate<FullIdentity> for Phrase {
    fn open(settings: &[u8]) -> Result<Self, String> {
        let text = Json::new(settings).get("phrase").string().unwrap_or_default();
        if text.len() < 8 {
            return Err("a phrase has 8 bytes or more".into());
        }
        Ok(Phrase { text: text.into() })
    }

    fn authenticate(&mut self, attempt: Attempt, _now: u64) -> Verdict<FullIdentity> {
        if attempt.user().is_empty() {
            return Verdict::NotMine;
        }
        if !equal(attempt.password().as_bytes(), self.text.as_bytes()) {
            return Verdict::Reject(Reason::BadCredentials, "wrong phrase".into());
        }
        Verdict::Accept(FullIdentity::new(attempt.user()))
    }
}

/// Compares in constant time.
fn equal(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |different, (x, y)| different | (x ^ y)) == 0
}

authenticate!(
    Phrase,
    // Credentials that are not in "reads" are empty. Add those that you need, such as "token" or "remote".
    r#"{"auth": {
        "name": "NAME",
        "summary": "people who know a phrase",
        "reads": ["user", "password"],
        "options": [{"name": "phrase", "type": "string", "required": true, "secret": true, "doc": "What they have to know, 8 bytes or more."}]
    }}"#
);
