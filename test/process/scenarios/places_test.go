//go:build integration

package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// place writes a built-in authenticator that lives elsewhere than in the broker, as the members of its block.
type place func(t *testing.T, driver string) []string

func asProcess(t *testing.T, driver string) []string {
	return []string{fmt.Sprintf("process = %q", server.Binary(t)), fmt.Sprintf(`args = ["plugin", "serve", "auth/%s"]`, driver)}
}

func asModule(t *testing.T, driver string) []string {
	return []string{fmt.Sprintf("wasm = %q", module(t, driver)), `grants = { files = "." }`}
}

// A trial runs a scenario's steps in a directory.
type trial func(t *testing.T, d *howto.Dir)

// with runs the trial as a parallel subtest, with an edit to the options of each server.
func (test trial) with(t *testing.T, name string, doc *howto.Scenario, edit func(*testing.T, *server.Options)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test.run(t, doc, edit)
	})
}

func (test trial) run(t *testing.T, doc *howto.Scenario, edit func(*testing.T, *server.Options)) {
	d := doc.Dir(t)
	if edit != nil {
		d.Edit = func(o *server.Options) { edit(t, o) }
	}
	test(t, d)
}

// inBothForms runs the trial with the documented files, and with their conversions to TOML.
func inBothForms(t *testing.T, doc *howto.Scenario, test trial) {
	t.Helper()
	test.with(t, "as documented", doc, nil)
	test.with(t, "as TOML", doc, toTOML)
}

// everywhere runs the trial in both forms with the built-in authenticators, and then with these drivers as plugins.
func everywhere(t *testing.T, doc *howto.Scenario, drivers []string, test trial) {
	t.Helper()
	inBothForms(t, doc, test)
	asPlugins(t, doc, drivers, test)
}

// asPlugins runs the trial with the drivers in processes and, at full size, in WASM modules.
func asPlugins(t *testing.T, doc *howto.Scenario, drivers []string, test trial) {
	t.Helper()
	inProcesses(t, doc, drivers, test)
	if testsize.Full() {
		asWASM(t, doc, drivers, test)
	}
}

// inProcesses runs the trial with the drivers in processes. At the default size, one form stands for both.
func inProcesses(t *testing.T, doc *howto.Scenario, drivers []string, test trial) {
	t.Helper()
	test.with(t, "as a process", doc, placed(asProcess, drivers...))
	if testsize.Full() {
		test.with(t, "as a process and TOML", doc, func(t *testing.T, o *server.Options) {
			placed(asProcess, drivers...)(t, o)
			toTOML(t, o)
		})
	}
}

// loading is held by the test whose server has modules of many megabytes, which keep all processors busy when they are loaded.
var loading sync.Mutex

// asWASM runs the trial with authenticators that are modules.
func asWASM(t *testing.T, doc *howto.Scenario, drivers []string, test trial) {
	t.Helper()
	t.Run("as WASM", func(t *testing.T) {
		t.Parallel()
		runtimes.LargeGuest(t)
		loading.Lock()
		defer loading.Unlock()
		test.run(t, doc, placed(asModule, drivers...))
	})
}

// placed returns an edit that adds a chain of these authenticators, which live in a place.
func placed(p place, drivers ...string) func(*testing.T, *server.Options) {
	return func(t *testing.T, o *server.Options) {
		var links []string
		for _, driver := range drivers {
			members := append(p(t, driver), fmt.Sprintf("serves = %q, timeout = %q", driver, server.Patience))
			links = append(links, "{ "+strings.Join(members, ", ")+" }")
		}
		o.Config = "auth = [ " + strings.Join(links, ", ") + " ]\n" + o.Config
	}
}

// modules are the authenticators that were built for these tests. They are guarded by loading.
var modules struct {
	dir  string
	made map[string]string // paths by driver
}

// module makes a WASM module of a built-in authenticator, once.
func module(t *testing.T, driver string) string {
	t.Helper()
	if made := modules.made[driver]; made != "" {
		return made
	}
	if modules.dir == "" {
		dir, err := os.MkdirTemp("", "trellis-modules-")
		if err != nil {
			t.Fatal(err)
		}
		modules.dir, modules.made = dir, make(map[string]string)
	}
	g := runtimes.Guest{Package: "github.com/trellismq/trellis/auth-drivers/" + driver, Contract: "Auth", Driver: "driver.Driver{}"}
	made := g.Build(t, modules.dir)
	// This leaves the compiled module in the cache: servers find it there, and start in time.
	if out, err := exec.Command(server.Binary(t), "plugin", "inspect", made).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	modules.made[driver] = made
	return made
}
