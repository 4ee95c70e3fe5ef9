package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/runtimes"
	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/testsize"
)

// place writes a built-in authenticator that lives elsewhere than in the broker, as the members of its block.
type place func(t *testing.T, driver string) []string

func asProcess(t *testing.T, driver string) []string {
	return []string{fmt.Sprintf("process = %q", server.Binary(t)), fmt.Sprintf(`args = ["plugin", "serve", "auth/%s"]`, driver)}
}

func asModule(t *testing.T, driver string) []string {
	return []string{fmt.Sprintf("wasm = %q", module(t, driver)), `grants = { files = "." }`}
}

// everywhere runs the test with each form of the file: with the authenticators that it needs compiled in, then with these elsewhere.
func (f file) everywhere(t *testing.T, drivers []string, test func(t *testing.T, o server.Options)) {
	t.Helper()
	f.in(t, test)
	t.Run("as a process", func(t *testing.T) {
		placed := f.at(t, asProcess, drivers...)
		if testsize.Full() {
			placed.in(t, test)
		} else { // one form stands for both
			test(t, server.Options{Config: placed.conf, File: f.name + ".conf"})
		}
	})
	asWASM(t, func(t *testing.T) {
		if f.name != single.name { // one file stands for all at the default size
			testsize.FullOnly(t)
		}
		test(t, server.Options{Config: f.at(t, asModule, drivers...).conf, File: f.name + ".conf"})
	})
}

// loading is held by the test whose server has modules of many megabytes, which keep all processors busy when they are loaded.
var loading sync.Mutex

// asWASM runs a test with authenticators that are modules.
func asWASM(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Run("as WASM", func(t *testing.T) {
		runtimes.LargeGuest(t)
		loading.Lock()
		defer loading.Unlock()
		test(t)
	})
}

// at is the file with a chain of these authenticators, which live in a place.
func (f file) at(t *testing.T, p place, drivers ...string) file {
	t.Helper()
	var links []string
	for _, driver := range drivers {
		links = append(links, "{ "+strings.Join(append(p(t, driver), fmt.Sprintf("serves = %q", driver)), ", ")+" }")
	}
	chain := "auth = [ " + strings.Join(links, ", ") + " ]\n" // the same in both languages
	f.conf, f.toml = chain+f.conf, chain+f.toml
	return f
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
