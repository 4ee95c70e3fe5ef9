package scaffold

import (
	_ "embed"
	"fmt"
	"path"
	"strings"

	"github.com/trellismq/trellis/examples"
)

// Drivers that have no standalone example.
var (
	//go:embed templates/memory.go.txt
	memoryDriver string
	//go:embed templates/phrase.go.txt
	phraseDriver string
)

// goSource is the driver that a Go project starts from.
type goSource struct {
	driver string   // its type
	field  string   // of Drivers
	text   string   // its source; empty if it is in files
	from   string   // a folder of the examples
	files  []string // copied from that folder
}

// goSources holds the driver for each contract.
var goSources = map[string]goSource{
	"transform": {driver: "Tenant", field: "Transform", from: "transform-orders/orders", files: []string{"tenant.go"}},
	"auth":      {driver: "Driver", field: "Auth", text: phraseDriver},
	"storage": {
		driver: "Driver", field: "Storage", text: memoryDriver,
		from: "storage-diary/diary", files: []string{"contents.go", "log.go", "read.go"},
	},
}

// goProcess returns a project for a process plugin.
func goProcess(p *Project) (files, error) {
	f, err := p.goDriver()
	if err != nil {
		return nil, err
	}
	s := goSources[p.Contract]
	f["main.go"] = fmt.Sprintf(`// Command %[1]s is a plugin: a broker runs it.
package main

import (
	"github.com/trellismq/trellis/sdk/plugin"

	"%[1]s/driver"
)

func main() { plugin.Serve(plugin.Drivers{%s: driver.%s{}}) }
`, p.Name, s.field, s.driver)
	if err := f.addProcessModules(p.Name); err != nil {
		return nil, err
	}
	// With -trimpath, the build would share no compiled package with "go install" or the project's "go test".
	return f, f.addBuild(&build{Artefact: p.Name, Command: []string{"go", "build", "-o", p.Name, "."}})
}

// goModule returns a project for a WASM module.
func goModule(p *Project) (files, error) {
	f, err := p.goDriver()
	if err != nil {
		return nil, err
	}
	s := goSources[p.Contract]
	f["main.go"] = fmt.Sprintf(`// Command %[1]s is a plugin, built as a WASM module.
package main

import (
	guest "github.com/trellismq/trellis/sdk/guest/go"

	"%[1]s/driver"
)

var _ = guest.Serve(guest.Drivers{%s: driver.%s{}})

func main() {}
`, p.Name, s.field, s.driver)
	if err := f.addGuestModules(p.Name); err != nil {
		return nil, err
	}
	module := p.Name + ".wasm"
	return f, f.addBuild(&build{
		Artefact: module,
		Command:  []string{"go", "build", "-trimpath", "-buildmode=c-shared", "-ldflags=-s -w", "-o", module, "."},
		Env:      map[string]string{"GOOS": "wasip1", "GOARCH": "wasm"},
	})
}

// goDriver returns the files of the driver's package.
func (p *Project) goDriver() (files, error) {
	source, f := goSources[p.Contract], make(files)
	for _, name := range source.files {
		text, err := examples.Sources.ReadFile(path.Join(source.from, name))
		if err != nil {
			return nil, err
		}
		changes := map[string]string{`(?m)^package \w+`: "package driver"}
		if p.Contract == "transform" {
			changes[`Name:( +)"tenant"`] = `Name:$1"NAME"`
		}
		f["driver/"+name], err = p.named(string(text), changes)
		if err != nil {
			return nil, err
		}
	}
	if source.text != "" {
		f["driver/driver.go"] = strings.ReplaceAll(source.text, "NAME", p.Name)
	}
	f["driver/doc.go"] = fmt.Sprintf("// Package driver is the %s driver %s.\npackage driver\n", p.Contract, p.Name)
	return f, nil
}
