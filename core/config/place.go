package config

import (
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// Place says where a driver lives: it is compiled in, or in an artefact that a runtime makes
// drivers of. Exactly one of Driver, Process, WASM, Address and Script is set.
type Place struct {
	Pos option.Position
	// Driver is the name of a driver that is compiled in.
	Driver string
	// Process is the path of a program, WASM that of a module, Address where a server listens.
	Process string
	WASM    string
	Address string
	// Script is the path of a JavaScript or TypeScript file. A store cannot have one.
	Script string
	// Required is false when the server starts without a driver that is not compiled in, if it has to.
	Required bool
	// Beside is what is written beside the artefact that no option of ours is: the settings
	// of its runtime, whose own table checks them. It is nil for a driver that is compiled in.
	Beside *option.Value
}

// The keys that name the runtimes of artefacts.
const (
	processKey = "process"
	wasmKey    = "wasm"
	addressKey = "address"
	scriptKey  = "script"
)

// Artefact returns the runtime that the driver needs, by its key, and where the artefact is;
// nothing for a driver that is compiled in.
func (p *Place) Artefact() (runtime, location string) {
	switch {
	case p.Process != "":
		return processKey, p.Process
	case p.WASM != "":
		return wasmKey, p.WASM
	case p.Address != "":
		return addressKey, p.Address
	case p.Script != "":
		return scriptKey, p.Script
	}
	return "", ""
}

// Named counts the members that name a driver; one is right.
func (p *Place) Named() int {
	named := 0
	for _, name := range []string{p.Driver, p.Process, p.WASM, p.Address, p.Script} {
		if name != "" {
			named++
		}
	}
	return named
}

// PlaceRows are the options that say where a driver lives, for the member that at points to.
func PlaceRows[P any](at func(P) *Place) []option.Binding[P] {
	return option.Within(at,
		option.Into(option.Text("driver").
			Doc("Name of a compiled-in driver."),
			func(p *Place) *string { return &p.Driver }),
		option.Into(option.Text(processKey).
			Doc("Path of a plugin executable. Further options: plugin.process."),
			func(p *Place) *string { return &p.Process }),
		option.Into(option.Text(wasmKey).
			Doc("Path of a WASM module. Further options: plugin.wasm."),
			func(p *Place) *string { return &p.WASM }),
		option.Into(option.Text(addressKey).
			Doc("Address of a remote plugin. Further options: plugin.address."),
			func(p *Place) *string { return &p.Address }),
		option.Into(option.Switch("required").Default(true).
			Doc("If false, the server starts even if the plugin fails to load, and retries every 10s. Meanwhile logins that reach it fail and messages follow on_error."),
			func(p *Place) *bool { return &p.Required }),
	)
}

func scriptOption() *option.Of[string] {
	return option.Text(scriptKey).Doc("Path of a JavaScript or TypeScript file. Further options: plugin.script.")
}

// Settle checks that the place is one, and takes from its block what table does not know: for
// the runtime of an artefact, while a driver that is compiled in has no such settings.
func (p *Place) Settle(what string, table *option.Table, block *option.Node) {
	p.Pos = block.Pos
	rest := table.Rest(block, `settings of the driver belong in "config"`)
	if p.Named() != 1 {
		choices := "driver, process, wasm and address"
		if table.Lookup(scriptKey) != nil {
			choices += ", or a script"
		}
		block.Errorf("%s needs exactly one of %s", what, choices)
		for _, f := range rest.Fields {
			if hint := suggest.Hint(f.Key, table.Names()...); hint != "" && p.Named() == 0 {
				block.Report().Errorf(f.Pos, "unknown field %q%s", f.Key, hint)
			}
		}
		return
	}
	if p.Driver != "" && !p.Required {
		block.Errorf(`%s with a built-in driver cannot set "required": remove it. `+
			"It applies to process, wasm and address", what)
	}
	if p.Driver == "" {
		p.Beside = rest
		return
	}
	refuseRest(block, rest) // a compiled-in driver has no runtime
}

// refuseRest reports the remaining fields of a block as unknown.
func refuseRest(block *option.Node, rest *option.Value) {
	option.NewTable().Read(option.NewNode(block.Key, block.Pos, rest, block.Report()))
}
