package scaffold

import "github.com/trellismq/trellis/sdk"

const typeScriptCases = `{
  "settings": { "tenant": "acme" },
  "invalid": { "no tenant": {}, "two tokens": { "tenant": "a.b" } },
  "cases": [
    {
      "name": "prefixes the subject",
      "message": { "subject": "orders.new", "payload": "{}" },
      "becomes": [{ "subject": "ACME.orders.new", "payload": "{}" }]
    },
    { "name": "rejects an empty message", "message": { "subject": "orders.new" }, "rejected": "no payload" },
    {
      "name": "drops a dry run",
      "message": { "subject": "orders.new", "header": "NATS/1.0\r\nDry-Run: yes\r\n\r\n", "payload": "{}" },
      "dropped": true
    }
  ]
}
`

// doorCases has the SHA-256 digests of the tokens "key-of-ann", "key-of-bob" and "key-of-no-user".
const doorCases = `{
  "services": {
    "kv": {
      "AUTH/keys": {
        "ca64daa8b294dc4835d29ca02a6a47427ebc6a225ea3ac2e15f8417fb6601db2": "{\"user\": \"ann\"}",
        "808a1d81b5de08d72083995df738947d519d230a20c236003268f0f4b65ee475": "{\"user\": \"bob\", \"blocked\": true}",
        "226139bc7db24bbfb86854323399202e3ec43e01d77e490ecd852984eb544515": "{}"
      }
    }
  },
  "cases": [
    {
      "name": "known", "attempt": { "token": "key-of-ann" }, "outcome": "accept",
      "identity": {
        "user": "ann", "key": "ann", "renamed": true, "account": "APP",
        "permissions": { "publish": { "allow": ["users.ann.>"] }, "subscribe": { "allow": ["_INBOX.user-ann.>"] } }
      }
    },
    { "name": "blocked", "attempt": { "token": "key-of-bob" }, "outcome": "reject" },
    { "name": "an entry without a user", "attempt": { "token": "key-of-no-user" }, "outcome": "reject" },
    { "name": "unknown", "attempt": { "token": "another-key" }, "outcome": "not mine" },
    { "name": "no token", "attempt": { "user": "admin", "password": "open sesame" }, "outcome": "not mine" }
  ]
}
`

const doorConfiguration = `# Accepts the tokens whose SHA-256 digests are keys of a bucket. To add one, as admin:
#   nats kv add keys
#   nats kv put keys "$(printf %s key-of-ann | sha256sum | cut -c 1-64)" '{"user": "ann"}'
# On macOS, write "shasum -a 256" for sha256sum.
jetstream { store_dir: state }
accounts {
  AUTH { jetstream: enabled, users: [ { user: admin, password: "open sesame" } ] }
  APP {}
}
auth: [
  { driver: userpass }
  { PLACE, grants: { kv: ["AUTH/keys"] } }
]
`

// typeScriptManifest has no "type", which would change how the broker bundles CommonJS libraries.
const typeScriptManifest = `{
  "private": true,
  "scripts": {
    "test": "node --no-warnings --test"
  }
}
`

// typeScript is a script, which the broker runs from its source.
func typeScript(p *Project) (files, error) {
	example := "tenant.ts"
	f := files{casesFile: typeScriptCases}
	if p.Contract == "auth" {
		example = "door.ts"
		f = files{casesFile: doorCases, p.Name + ".conf": doorConfiguration}
	}
	err := f.copy(sdk.Sources, "guest/typescript", ".")
	if err != nil {
		return nil, err
	}
	source := f[example]
	delete(f, "tenant.ts")
	delete(f, "door.ts")
	f[p.Name+".ts"] = source
	f["package.json"] = typeScriptManifest
	return f, f.addBuild(&build{Artefact: p.Name + ".ts"})
}
