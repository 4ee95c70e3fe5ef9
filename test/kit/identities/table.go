package identities

import (
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// User is the user of every row.
const User = "ann"

// A Row is one thing that an authenticator can say.
type Row struct {
	// Name selects the row in a kit's probe, which gets it as the client's name.
	Name string
	// JSON is what a backend or a script returns beside the user. It is empty if only plugins can say it.
	JSON string
	// Want is the result. An empty User or Key stands for [User].
	Want auth.Identity
}

// setByBroker lists the fields that no authenticator sets.
var setByBroker = []string{
	"Generation", "Driver", "Lookups", "Permissions.Publish.TopicWildcards", "Permissions.Subscribe.TopicWildcards",
	"KeepsDefaults", "Permissions.Holder.ID", "Permissions.Holder.Domain",
}

// onlyPlugins lists the fields that backends and scripts do not return. Their drivers derive Key, Proof and Renamed,
// and never see the JWT that the others describe.
var onlyPlugins = []string{"Key", "Proof", "Renamed", "Issuer", "Bearer", "Delegated"}

func permitting(p auth.Permissions) auth.Identity { return auth.Identity{Permissions: &p} }

func replying(most int, expires time.Duration) auth.Identity {
	return permitting(auth.Permissions{Responses: &auth.Responses{Max: most, Expires: expires}})
}

// Rows is the table.
var Rows = []Row{
	{"user", `{}`, auth.Identity{User: User}},
	{"display name", `{"display_name": "Ann Müller"}`, auth.Identity{Name: "Ann Müller"}},
	{"account", `{"account": "SHOP"}`, auth.Identity{Account: "SHOP"}},
	{"expiry", `{"expires": 4102444800}`, auth.Identity{Expires: time.Unix(4102444800, 0)}},

	{"publish", `{"publish": {"allow": ["a.>", "b,c"], "deny": ["a.x"]}}`, permitting(auth.Permissions{
		Publish: auth.Subjects{Allow: []string{"a.>", "b,c"}, Deny: []string{"a.x"}},
	})},
	{"subscribe", `{"subscribe": {"allow": ["a.> workers"], "deny": ["a.x", "a.y"]}}`, permitting(auth.Permissions{
		Subscribe: auth.Subjects{Allow: []string{"a.> workers"}, Deny: []string{"a.x", "a.y"}},
	})},
	{"only deny", `{"publish": {"deny": "a"}, "subscribe": {"deny": "b"}}`, permitting(auth.Permissions{
		Publish: auth.Subjects{Deny: []string{"a"}}, Subscribe: auth.Subjects{Deny: []string{"b"}},
	})},
	{"no subject", `{"publish": [], "subscribe": []}`, permitting(auth.Permissions{
		Publish: auth.Subjects{Allow: []string{}}, Subscribe: auth.Subjects{Allow: []string{}},
	})},
	{"no subscription", `{"subscribe": []}`, permitting(auth.Permissions{
		Subscribe: auth.Subjects{Allow: []string{}},
	})},
	{"all subjects despite the account's defaults", `{"publish": {"deny": []}}`, permitting(auth.Permissions{})},
	{"authorize", `{"publish": {"authorize": "a.>"}, "subscribe": {"allow": "b", "authorize": ["c.*", "d"]}}`,
		permitting(auth.Permissions{
			Publish:   auth.Subjects{Allow: []string{}, Authorize: []string{"a.>"}},
			Subscribe: auth.Subjects{Allow: []string{"b"}, Authorize: []string{"c.*", "d"}},
		})},
	{"allowed topics", `{"publish": {"allow_topics": ["a/#", "b"]}, "subscribe": {"allow": "c", "allow_topics": "d"}}`,
		permitting(auth.Permissions{
			Publish:   auth.Subjects{Allow: []string{}, AllowTopics: []string{"a/#", "b"}},
			Subscribe: auth.Subjects{Allow: []string{"c"}, AllowTopics: []string{"d"}},
		})},
	{"denied topics", `{"publish": {"deny_topics": "a/+"}, "subscribe": {"deny": "b", "deny_topics": ["c", "d/#"]}}`,
		permitting(auth.Permissions{
			Publish:   auth.Subjects{DenyTopics: []string{"a/+"}},
			Subscribe: auth.Subjects{Deny: []string{"b"}, DenyTopics: []string{"c", "d/#"}},
		})},
	{"no topic", `{"publish": {"allow_topics": []}, "subscribe": {"deny_topics": []}}`, permitting(auth.Permissions{
		Publish: auth.Subjects{Allow: []string{}},
	})},

	{"rights", `{"streams": {"A": "read", "B/c": "consume"}, "kv": {"*": "read", "d": "write"}, ` +
		`"objects": {"e": "read", "f": "write"}, "publish": ["g"], "subscribe": {"deny": "h"}}`,
		permitting(auth.Permissions{
			Publish:   auth.Subjects{Allow: []string{"g"}},
			Subscribe: auth.Subjects{Allow: []string{}, Deny: []string{"h"}},
			Rights: []auth.Right{
				{Kind: auth.Streams, Name: "A", Access: auth.Read},
				{Kind: auth.Streams, Name: "B/c", Access: auth.Consume},
				{Kind: auth.KV, Name: "*", Access: auth.Read},
				{Kind: auth.KV, Name: "d", Access: auth.Write},
				{Kind: auth.Objects, Name: "e", Access: auth.Read},
				{Kind: auth.Objects, Name: "f", Access: auth.Write},
			},
		})},
	{"no right", `{"kv": {}}`, permitting(auth.Permissions{
		Publish: auth.Subjects{Allow: []string{}}, Subscribe: auth.Subjects{Allow: []string{}},
	})},

	{"default responses", `{"allow_responses": true}`, replying(1, 2*time.Minute)},
	{"responses", `{"allow_responses": {"max": 5, "expires": "90s"}}`, replying(5, 90*time.Second)},
	{"unlimited responses", `{"allow_responses": {"max": -1, "expires": "-1s"}}`, replying(-1, -1)},

	{"tags", `{"tags": ["Staff", "team:a,b"]}`, auth.Identity{Tags: []string{"Staff", "team:a,b"}}},
	{"limits", `{"max_payload": 1024, "max_subscriptions": 7}`,
		auth.Identity{Limits: auth.Limits{MaxPayload: 1024, MaxSubscriptions: 7}}},
	{"limits that allow nothing", `{"max_payload": 0, "max_subscriptions": 0}`,
		auth.Identity{Limits: auth.Limits{MaxPayload: -1, MaxSubscriptions: -1}}},
	{"empty values", `{"max_payload": -1, "max_subscriptions": -1, "tags": [], "display_name": null}`, auth.Identity{}},

	{"key", "", auth.Identity{Key: "badge 7"}},
	{"proof", "", auth.Identity{Proof: "version 2"}},
	{"renamed", "", auth.Identity{Renamed: true}},
	{"bearer", "", auth.Identity{Issuer: "the issuer", Bearer: true}},
	{"delegated", "", auth.Identity{Delegated: true}},
}

// malformed lists what a backend or a script must be rejected for. The rejection names the member.
var malformed = map[string][]string{
	"display_name":      {`"two\nlines"`},
	"tags":              {`null`, `""`, `"staff"`, `{}`, `[1]`, `[null]`, `[""]`, `["a\n"]`},
	"streams":           {`null`, `""`, `"S"`, `["S"]`, `{"S": 1}`, `{"S": ["read"]}`, `{"S": null}`, `{"": "read"}`},
	"max_payload":       {`null`, `""`, `"1MB"`, `1.5`, `-2`, `2147483648`},
	"max_subscriptions": {`null`, `[]`, `-2`},
}
