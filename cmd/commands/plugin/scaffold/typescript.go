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

// typeScript is a script, which the broker runs from its source.
func typeScript(p *Project) (files, error) {
	const example = "tenant.ts"
	f := files{casesFile: typeScriptCases}
	err := f.copy(sdk.Sources, "guest/typescript", ".")
	if err != nil {
		return nil, err
	}
	source := f[example]
	delete(f, example)
	f[p.Name+".ts"] = source
	return f, f.addBuild(&build{Artefact: p.Name + ".ts"})
}
