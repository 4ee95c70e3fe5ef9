//! Accepts with the row of test/kit/identities that the client's name selects.

use std::time::Duration;
use trellis_guest::{authenticate, Attempt, Authenticate, FullIdentity, Identity, Responses, Right, Subjects, Verdict};

struct Probe;

fn list(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| text.to_string()).collect()
}

fn without_subjects() -> Option<FullIdentity> {
    let (publish, subscribe) = (Some(vec![]), Some(vec![]));
    let short = Identity { user: "ann".into(), account: "".into(), publish, subscribe, expires: 0 };
    match Verdict::Accept(short) {
        Verdict::Accept(id) => Some(id.into()),
        Verdict::NotMine | Verdict::Reject(..) | Verdict::Unavailable(_) => None,
    }
}

fn identity(attempt: Attempt) -> Option<FullIdentity> {
    let mut id = FullIdentity::new("ann");
    match attempt.name() {
        "user" | "empty values" => {}
        "display name" => id.display_name = "Ann Müller".into(),
        "account" => id.account = "SHOP".into(),
        "expiry" => id.expires = 4_102_444_800_000_000_000,
        "tags" => id.tags = list(&["Staff", "team:a,b"]),
        "publish" => id.publish = Some(Subjects { allow: Some(list(&["a.>", "b,c"])), deny: list(&["a.x"]) }),
        "subscribe" => {
            id.subscribe = Some(Subjects { allow: Some(list(&["a.> workers"])), deny: list(&["a.x", "a.y"]) });
        }
        "only deny" => {
            id.publish = Some(Subjects { allow: None, deny: list(&["a"]) });
            id.subscribe = Some(Subjects { allow: None, deny: list(&["b"]) });
        }
        "no subject" => return without_subjects(),
        "no subscription" => id.subscribe = Some(Subjects { allow: Some(vec![]), deny: vec![] }),
        "all subjects despite the account's defaults" => id.publish = Some(Subjects::default()),
        "authorize" => {
            id.authorize_publish = Some(list(&["a.>"]));
            id.subscribe = Some(Subjects { allow: Some(list(&["b"])), deny: vec![] });
            id.authorize_subscribe = Some(list(&["c.*", "d"]));
        }
        "allowed topics" => {
            id.publish_topics = Some(Subjects { allow: Some(list(&["a/#", "b"])), deny: vec![] });
            id.subscribe = Some(Subjects { allow: Some(list(&["c"])), deny: vec![] });
            id.subscribe_topics = Some(Subjects { allow: Some(list(&["d"])), deny: vec![] });
        }
        "denied topics" => {
            id.publish_topics = Some(Subjects { allow: None, deny: list(&["a/+"]) });
            id.subscribe = Some(Subjects { allow: None, deny: list(&["b"]) });
            id.subscribe_topics = Some(Subjects { allow: None, deny: list(&["c", "d/#"]) });
        }
        "no topic" => {
            id.publish_topics = Some(Subjects { allow: Some(vec![]), deny: vec![] });
            id.subscribe_topics = Some(Subjects::default());
        }
        "rights" => {
            id.rights = Some(vec![
                Right::ReadStream("A".into()),
                Right::ConsumeStream("B/c".into()),
                Right::ReadKv("*".into()),
                Right::WriteKv("d".into()),
                Right::ReadObjects("e".into()),
                Right::WriteObjects("f".into()),
            ]);
            id.publish = Some(Subjects { allow: Some(list(&["g"])), deny: vec![] });
            id.subscribe = Some(Subjects { allow: None, deny: list(&["h"]) });
        }
        "no right" => id.rights = Some(vec![]),
        "default responses" => id.responses = Some(Responses::default()),
        "responses" => id.responses = Some(Responses { max: Some(5), expires: Some(Duration::from_secs(90)) }),
        "unlimited responses" => id.responses = Some(Responses { max: None, expires: None }),
        "limits" => {
            id.max_payload = Some(1024);
            id.max_subscriptions = Some(7);
        }
        "limits that allow nothing" => {
            id.max_payload = Some(0);
            id.max_subscriptions = Some(0);
        }
        "key" => id.key = "badge 7".into(),
        "proof" => id.proof = "version 2".into(),
        "previous proof" => id.proof = attempt.previous_proof().into(),
        "renamed" => id.renamed = true,
        "bearer" => {
            id.issuer = "the issuer".into();
            id.bearer = true;
        }
        "delegated" => id.delegated = true,
        _ => return None,
    }
    Some(id)
}

impl Authenticate<FullIdentity> for Probe {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Probe)
    }

    fn authenticate(&mut self, attempt: Attempt, _now: u64) -> Verdict<FullIdentity> {
        identity(attempt).map_or(Verdict::NotMine, Verdict::Accept)
    }
}

authenticate!(Probe, r#"{"auth": {"name": "identity", "summary": "sets each field", "reads": ["user"]}}"#);
