//! Sends messages to subjects by what stands in their JSON payload.

use trellis_guest::{transform, Answer, Json, Message, Transform};

/// A message whose member has the value goes to the subject.
struct Route {
    member: String,
    value: String,
    to: String,
}

struct Router {
    routes: Vec<Route>,
}

impl Transform for Router {
    fn open(settings: &[u8]) -> Result<Self, String> {
        let text = |route: Json, name| {
            route.get(name).string().map(String::from).ok_or(format!("routes: {} is missing", name))
        };
        let routes = Json::new(settings)
            .get("routes")
            .elements()
            .map(|route| Ok(Route { member: text(route, "member")?, value: text(route, "is")?, to: text(route, "to")? }))
            .collect::<Result<Vec<_>, String>>()?;
        Ok(Router { routes })
    }

    fn message(&mut self, m: &Message, answer: &mut Answer) {
        let payload = Json::new(m.payload);
        let route = self.routes.iter().find(|r| payload.get(&r.member).string().as_deref() == Some(&r.value));
        if let Some(route) = route {
            answer.replace().subject(&[route.to.as_bytes()]);
        }
    }
}

transform!(
    Router,
    r#"{"transform": {
        "name": "route",
        "summary": "sends messages to subjects by what stands in their JSON payload",
        "hooks": ["publish"],
        "reads": ["payload"],
        "writes": ["subject"],
        "options": [{"name": "routes", "type": "list of blocks", "required": true, "doc": "The first that applies decides; without one, the subject stays.", "fields": [
            {"name": "member", "type": "string", "required": true, "doc": "Name of a member of the payload."},
            {"name": "is", "type": "string", "required": true, "doc": "The string that it has to be."},
            {"name": "to", "type": "string", "required": true, "doc": "Subject that the message goes to."}
        ]}]
    }}"#
);
