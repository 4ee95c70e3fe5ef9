//! Puts the name of a tenant, in upper case, before the subjects of messages.

use trellis_guest::{transform, Answer, Json, Message, Transform};

struct Tenant {
    prefix: String,
}

impl Transform for Tenant {
    fn open(settings: &[u8]) -> Result<Self, String> {
        let name = Json::new(settings).get("tenant").string().unwrap_or_default();
        if name.is_empty() || name.contains(|c: char| ".*>".contains(c) || c.is_whitespace()) {
            return Err("the name of a tenant is one token of a subject".into());
        }
        Ok(Tenant { prefix: name.to_ascii_uppercase() + "." })
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        answer.replace().subject(&[self.prefix.as_bytes(), m.subject]);
    }
}

transform!(
    Tenant,
    // Parts that are not in "reads" are empty. To read "payload" or "header", add it and remove "dependence".
    r#"{"transform": {
        "name": "tenant",
        "summary": "subjects that begin with the name of a tenant",
        "hooks": ["publish"],
        "reads": ["subject"],
        "writes": ["subject"],
        "dependence": "subject",
        "options": [{"name": "tenant", "type": "string", "required": true, "doc": "Name of the tenant, one token of a subject."}]
    }}"#
);
