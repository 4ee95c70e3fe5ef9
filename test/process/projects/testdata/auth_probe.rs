//! Behaves like AuthDriver in test/system/plugins/probe.

use trellis_guest::services::{announce, ask, hmac, lookup, sha256, verify_password, Error};
use trellis_guest::{authenticate, Attempt, Authenticate, Decision, FullIdentity, Reason, Request, Verdict};

struct Probe;

fn decide(user: &str, password: &str) -> Result<Verdict<FullIdentity>, Error> {
    let hash = match lookup("AUTH/users", user.as_bytes())? {
        Some(hash) => hash,
        None => return Ok(Verdict::NotMine),
    };
    if !verify_password(&String::from_utf8_lossy(&hash), password.as_bytes())? {
        return Ok(Verdict::Reject(Reason::BadCredentials, "wrong password".into()));
    }
    let digests = [sha256(user.as_bytes())?, hmac(b"key", user.as_bytes())?].concat();
    let account = String::from_utf8_lossy(&ask("AUTH/account", &digests)?).into_owned();
    if user == "announcer" {
        announce("", "ann")?;
    }
    let mut id = FullIdentity::new(user);
    id.account = account;
    if user == "member" {
        id.authorize_subscribe = Some(vec!["room.>".into()]);
    }
    Ok(Verdict::Accept(id))
}

impl Authenticate<FullIdentity> for Probe {
    fn open(_settings: &[u8]) -> Result<Self, String> {
        Ok(Probe)
    }

    fn authenticate(&mut self, attempt: Attempt, _now: u64) -> Verdict<FullIdentity> {
        decide(attempt.user(), attempt.password()).unwrap_or_else(|error| Verdict::Unavailable(error.0))
    }

    fn authorize(&mut self, request: Request, _now: u64) -> Decision {
        let key = [request.action(), request.user(), request.subject()].join(".").replace('*', "_").replace('>', "=");
        match lookup("AUTH/users", key.as_bytes()) {
            Ok(Some(answer)) if answer == b"allow" => Decision::Allow,
            Ok(Some(_)) => Decision::Deny,
            Ok(None) => Decision::NotMine,
            Err(error) => Decision::Unavailable(error.0),
        }
    }
}

authenticate!(
    Probe,
    r#"{"auth": {"name": "probe", "summary": "calls host services", "reads": ["user", "password"],
        "capabilities": ["authorizes"]}}"#
);
