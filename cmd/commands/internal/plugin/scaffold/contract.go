package scaffold

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/tomlconf"
)

// build is how the project is built, as "trellis plugin build" reads it.
type build struct {
	Artefact string            `json:"artefact"`
	Command  []string          `json:"build,omitempty"`
	Env      map[string]string `json:"env,omitempty"`
	Cases    string            `json:"cases"`
}

const casesFile = "cases.json"

func (f files) addBuild(b *build) error {
	b.Cases = casesFile
	text, err := json.MarshalIndent(b, "", "  ")
	f["plugin.json"] = string(text) + "\n"
	return err
}

// Test cases for the examples that new projects start from.
const (
	tenantCases = `{
  "settings": { "tenant": "acme" },
  "invalid": { "no tenant": {}, "two tokens": { "tenant": "a.b" } },
  "cases": [
    { "name": "any", "message": { "subject": "orders.new", "payload": "{}" },
      "becomes": [{ "subject": "ACME.orders.new", "payload": "{}" }] }
  ]
}
`
	phraseCases = `{
  "settings": { "phrase": "open sesame" },
  "invalid": { "no phrase": {}, "a short one": { "phrase": "sesame" } },
  "cases": [
    { "name": "known", "attempt": { "user": "ann", "password": "open sesame" },
      "outcome": "accept", "identity": { "user": "ann", "key": "ann" } },
    { "name": "unknown", "attempt": { "user": "ann", "password": "open barley" }, "outcome": "reject" },
    { "name": "no name", "attempt": {}, "outcome": "not mine" }
  ]
}
`
	storeCases = `{
  "settings": {},
  "class": "none",
  "histories": 5
}
`
)

// contracts holds the test cases and the configuration for each contract. PLACE is replaced by the artefact.
var contracts = map[string]struct{ cases, configuration string }{
	"transform": {tenantCases, `# Prefixes subjects on orders.> with the name of a tenant.
transforms: [
  { name: NAME, PLACE, on: publish, subjects: "orders.>", emit: "ACME.orders.>", config: { tenant: acme } }
]
`},
	"auth": {phraseCases, `# Accepts any user name with the phrase as its password.
auth: [
  { PLACE, config: { phrase: "open sesame" } }
]
`},
	"storage": {storeCases, `# Streams are kept by the plugin.
jetstream: enabled
storage: {
  default: main
  main: { PLACE }
}
`},
}

// adminSocketConfig is the part of the configuration that lets commands reach the broker.
const adminSocketConfig = `
# The socket for "trellis plugin status -c NAME.conf" and "trellis plugin reload -c NAME.conf".
admin_socket: "NAME.sock"
`

// artefact returns the file that the project's build makes.
func (f files) artefact() (string, error) {
	var b build
	err := json.Unmarshal([]byte(f["plugin.json"]), &b)
	return b.Artefact, err
}

// isModule reports whether an artefact is a WASM module, which needs a grant to log.
func isModule(artefact string) bool { return strings.HasSuffix(artefact, ".wasm") }

func (p *Project) addCases(f files) error {
	artefact, err := f.artefact()
	cases := cmp.Or(f[casesFile], contracts[p.Contract].cases)
	if isModule(artefact) {
		cases = strings.Replace(cases, "{\n", "{\n"+`  "runtime": { "grants": { "log": true } },`+"\n", 1)
	}
	f[casesFile] = cases
	return err
}

func (p *Project) addConfiguration(f files) error {
	artefact, err := f.artefact()
	if err != nil {
		return err
	}
	place := fmt.Sprintf(`process: "./%s"`, artefact)
	if isModule(artefact) {
		place = fmt.Sprintf("wasm: %q, grants: { log: true }", artefact)
	}
	if strings.HasSuffix(artefact, ".ts") {
		place = fmt.Sprintf("script: %q", artefact)
	}
	text := cmp.Or(f[p.Name+".conf"], contracts[p.Contract].configuration)
	f[p.Name+".conf"] = strings.NewReplacer("NAME", p.Name, "PLACE", place).Replace(text + adminSocketConfig)
	return nil
}

// convertToTOML replaces the configuration, and its name in the README.
func (p *Project) convertToTOML(f files) error {
	from, to := p.Name+".conf", p.Name+".toml"
	for name := range f {
		if strings.EqualFold(name, to) {
			return fmt.Errorf("the project needs %s for its build: choose another name", name)
		}
	}
	document, err := conf.ParseDocument(from, []byte(strings.ReplaceAll(f[from], from, to)))
	if err != nil {
		return err
	}
	text, err := tomlconf.Format(document)
	delete(f, from)
	f[to] = string(text)
	f["README.md"] = strings.ReplaceAll(f["README.md"], from, to)
	return err
}

//go:embed templates/README.md
var readme string

const offlineNote = "All dependencies are in this folder, so it builds offline."

// dependencyNotes end the README, by language.
var dependencyNotes = map[string]string{
	"go": offlineNote + `
To use a library, import it and run "go get" or "go mod tidy". The next "trellis plugin build" updates the vendor
folder; before a plain "go build" or "go test", run "go mod vendor" yourself. The folder kit is the Trellis SDK.`,
	"c": offlineNote + `
The build needs LLVM's clang and wasm-ld. The clang of macOS cannot write WASM, so put LLVM's first in PATH there.`,
	"go-wasm": offlineNote + `
To use a library, import it and run "go get" or "go mod tidy". The folder kit is the Trellis SDK.`,
	"python": `The driver is src/main.py, and the folder kit is the Trellis SDK.
Add libraries to requirements.txt. The build installs them into .venv, and needs a network only when that file has
changed. NAME.pyz runs with the .venv beside it.`,
	"rust": offlineNote + `
To use a crate, run "cargo add"; the next "trellis plugin build" downloads it. The folder kit is the Trellis SDK.`,
	"typescript": `The broker runs NAME.ts from its source, so it needs no toolchain, and the build only checks it.
To use a library, run "npm install" with its name. The broker does not check types: an editor or tsc does, with
trellis.d.ts. The unit tests need Node 26 or later.`,
	"assemblyscript": `Run "npm install" once, unless asc is installed. After that it builds offline.`,
}

// grantsNote is in the README of a WASM module.
const grantsNote = `The module may log, because cases.json and NAME.conf give it the grant log.
Add other grants to both. "trellis plugin inspect" lists the grants that the built module needs.

`

func (p *Project) addReadme(f files) error {
	artefact, err := f.artefact()
	if err != nil {
		return err
	}
	notes := cmp.Or(dependencyNotes[p.Language], offlineNote)
	if isModule(artefact) {
		notes = grantsNote + notes
	}
	text := strings.Replace(readme, "DEPENDENCIES", notes, 1)
	command := fmt.Sprintf("%-24s", conventionsOf[p.Language].testCommand) // aligns the comment
	f["README.md"] = strings.NewReplacer("NAME", p.Name, "CONTRACT", p.Contract, "UNIT_TESTS", command).Replace(text)
	return nil
}
