package scaffold

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/examples"
	"github.com/trellismq/trellis/sdk"
)

// Authenticators in languages other than Go. Transforms come from the examples.
var (
	//go:embed templates/phrase.c
	phraseC string
	//go:embed templates/phrase.rs
	phraseRust string
)

// named applies changes to a source, and replaces NAME by the project's name.
func (p *Project) named(source string, changes map[string]string) (string, error) {
	source, err := renamed(source, changes)
	return strings.ReplaceAll(source, "NAME", p.Name), err
}

// guest returns the source of a guest: an authenticator template, the example transform tenant, or the example store
// shelf.
func (p *Project) guest(transform, store, authenticator string) (string, error) {
	example := transform
	switch p.Contract {
	case "auth":
		return p.named(authenticator, nil)
	case "storage":
		example = store
	}
	text, err := examples.Sources.ReadFile(example)
	if err != nil {
		return "", err
	}
	return p.named(string(text), map[string]string{
		`"name": "(tenant|shelf)",\s+"summary"`: `"name": "NAME", "summary"`,
	})
}

// makefile runs the unit test of a C project. The standard is C23, by the name that clang before version 18 knows too.
const makefile = `# "trellis plugin build" builds the module. The unit test is compiled for this machine.
.PHONY: test
test:
	clang -std=c2x -Wall -Wextra -Ikit -o NAME_test NAME_test.c
	./NAME_test
`

func c(p *Project) (files, error) {
	source, err := p.guest("guests/tenant/c/tenant.c", "guests/shelf/shelf.c", phraseC)
	if err != nil {
		return nil, err
	}
	f := files{p.Name + ".c": source, "Makefile": strings.ReplaceAll(makefile, "NAME", p.Name)}
	if err := f.copy(sdk.Sources, "guest/c", "kit"); err != nil {
		return nil, err
	}
	return f, f.addBuild(&build{Artefact: p.Name + ".wasm", Command: []string{
		"clang", "--target=wasm32", "-mbulk-memory", "-O2", "-nostdlib", "-Wall", "-Wextra", "-Ikit", "-Wl,--no-entry",
		"-Wl,--strip-debug", "-std=gnu2x",
		"-o", p.Name + ".wasm", p.Name + ".c",
	}})
}

func rust(p *Project) (files, error) {
	source, err := p.guest("guests/tenant/rust/src/tenant.rs", "", phraseRust)
	if err != nil {
		return nil, err
	}
	crate, err := examples.Sources.ReadFile("guests/tenant/rust/Cargo.toml")
	if err != nil {
		return nil, err
	}
	manifest, err := p.named(string(crate), map[string]string{
		`name = "tenant"`: `name = "NAME"`, `src/tenant.rs`: `src/lib.rs`,
		`path = "[./]*sdk/guest/rust"`: `path = "kit"`,
	})
	if err != nil {
		return nil, err
	}
	f := files{"src/lib.rs": source + "\n#[cfg(test)]\nmod tests;\n", "Cargo.toml": manifest}
	if err := f.copy(sdk.Sources, "guest/rust", "kit"); err != nil {
		return nil, err
	}
	const target = "wasm32-unknown-unknown"
	return f, f.addBuild(&build{
		Artefact: fmt.Sprintf("target/%s/release/%s.wasm", target, strings.ReplaceAll(p.Name, "-", "_")),
		Command:  []string{"cargo", "build", "--quiet", "--release", "--target", target},
	})
}

// packageManifest is the package.json of an AssemblyScript project.
const packageManifest = `{
  "name": "NAME",
  "private": true,
  "type": "module",
  "scripts": {
    "build": "asc NAME.ts -O -o NAME.wasm",
    "test": "asc NAME.test.ts --debug --bindings esm --exportStart start -o build/test.wasm && node build/test.js"
  },
  "devDependencies": {
    "assemblyscript": ">=0.27"
  }
}
`

func assemblyScript(p *Project) (files, error) {
	source, err := p.guest("guests/tenant/assemblyscript/tenant.ts", "", "")
	if err != nil {
		return nil, err
	}
	f := files{p.Name + ".ts": strings.ReplaceAll(source, `"trellis-guest/assembly"`, `"./kit/assembly"`)}
	if err := f.copy(sdk.Sources, "guest/assemblyscript", "kit"); err != nil {
		return nil, err
	}
	f["package.json"], err = p.named(packageManifest, nil)
	if err != nil {
		return nil, err
	}
	return f, f.addBuild(&build{Artefact: p.Name + ".wasm", Command: []string{"npm", "run", "--silent", "build"}})
}
