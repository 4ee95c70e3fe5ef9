package wasm

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

var (
	clockOption = option.Switch("clock").
			Doc("Allow reading the clock. Otherwise the module sees the time of the call.")
	randomOption = option.Switch("random").
			Doc("Allow the host function random, and crypto in scripts.")
	logOption   = option.Switch("log").Doc("Allow logging, at most 100 lines per second.")
	stateOption = option.Size("state").Unit("bytes").
			Doc("Size of the key-value state that the module's instances share, for all accounts together.")
	filesOption = option.Custom("files", option.TypeTextOrList, readFileGrant).
			Doc("Folder that the module may read and write, or a list of files that it may read.")
	metricsOption = option.Switch("metrics").Doc("Allow up to 100 named counters, shown in /pluginz and /metrics.")
	grantsTable   = option.NewTable(clockOption, randomOption, logOption, stateOption, filesOption, metricsOption)
	grantsOption  = option.Block("grants", grantsTable).Doc("Capabilities granted to the module; it has no others.")
)

// grants are the capabilities of a guest.
type grants struct {
	clock, random, log, metrics bool
	state                       int64 // bytes; 0: none
	files                       fileGrant
}

// applyTo adds to the description of a module or a script what follows from its grants. What it has put into its state
// outlasts a trap, so it must not get a message again, and a result may depend on earlier messages.
func (g *grants) applyTo(d *transform.Description) {
	if g.state == 0 {
		return
	}
	d.Effects = true
	d.Reads |= transform.Account // each has its own state
	if d.Dependence == transform.OnSubject {
		d.Dependence = transform.OnMessage
	}
}

// fileGrant is a folder, single files, or nothing.
type fileGrant struct {
	folder  string
	singles []string
}

func (f *fileGrant) given() bool { return f.folder != "" || len(f.singles) > 0 }

func readFileGrant(n *option.Node) (f fileGrant) {
	if n.Kind() != option.List {
		return fileGrant{folder: readPath(n)}
	}
	for _, item := range n.Items() {
		f.singles = append(f.singles, readPath(item))
	}
	return f
}

func readPath(n *option.Node) string {
	if n.Kind() != option.String {
		n.Errorf("files are granted by the path of a folder, or by a list of paths of files")
		return ""
	}
	return n.Value.Text
}

// grantsOf reads the grants from the settings of an artefact, nil for none.
func grantsOf(s *option.Settings) grants {
	g := block(s, grantsOption, grantsTable)
	return grants{
		clock: clockOption.Get(g), random: randomOption.Get(g), log: logOption.Get(g), metrics: metricsOption.Get(g),
		state: stateOption.Get(g), files: filesOption.Get(g),
	}
}

// has reports whether the named grant is set.
func (g *grants) has(name string) bool {
	return map[string]bool{
		"clock":   g.clock,
		"random":  g.random,
		"log":     g.log,
		"metrics": g.metrics,
		"state":   g.state > 0,
		"files":   g.files.given(),
	}[name]
}

// list returns the grants for monitoring. The sandbox enforces all of them.
func (g *grants) list() []artefact.Grant {
	var list []artefact.Grant
	for _, o := range grantsTable.Options() {
		if g.has(o.Name) {
			list = append(list, artefact.Grant{Name: o.Name, Enforced: true})
		}
	}
	return list
}

const bindgenRemedy = `A crate uses wasm-bindgen, which needs a JavaScript host. Find it with
   cargo tree --target wasm32-unknown-unknown --invert wasm-bindgen
and turn off its feature for that, which is often a default one named "wasmbind" or "js". For chrono:
   cargo add chrono --no-default-features --features alloc
Take the time from trellis_guest::clock, and random bytes from trellis_guest::random`

// checkImports refuses a module that imports an unknown function.
func checkImports(imported []api.FunctionDefinition) error {
	for _, f := range imported {
		module, name, _ := f.Import()
		known, ok := functionNamed(module, name)
		switch {
		case !ok && (strings.HasPrefix(module, "__wbindgen") || strings.HasPrefix(name, "__wb")):
			return fmt.Errorf("%w: it imports %s from %s, which the broker does not provide.\n%s",
				ErrGuest, name, module, bindgenRemedy)
		case !ok:
			return fmt.Errorf("%w: it imports %s from %s, which the broker does not provide", ErrGuest, name, module)
		case known.parameters != nil &&
			(!slices.Equal(known.parameters, f.ParamTypes()) || !slices.Equal(known.results, f.ResultTypes())):
			return fmt.Errorf("%w: it imports %s from %s with the wrong signature", ErrGuest, name, module)
		}
	}
	return nil
}

// namesOf yields the module and the name of each imported function.
func namesOf(imported []api.FunctionDefinition) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, f := range imported {
			module, name, _ := f.Import()
			if !yield(module, name) {
				return
			}
		}
	}
}

// checkGrantedFiles returns the error with which a module would fail to get its files.
func checkGrantedFiles(s *option.Settings) error {
	state, err := newHostState(unopened{}, grantsOf(s))
	if err != nil {
		return err
	}
	return state.close()
}
