package howto

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// Dir is one run of a scenario, with a working directory and ports of its own. It belongs to one test's goroutine.
type Dir struct {
	// Path is the working directory.
	Path string
	// Env holds further NAME=value pairs for the shell.
	Env []string
	// Edit, if set, changes the options of every server, for example to convert its configuration to TOML.
	Edit func(*server.Options)
	// KeepPorts leaves the documented ports in place, for tests in a network namespace.
	KeepPorts bool

	tb       testing.TB
	scenario *Scenario
	ports    map[string]string // reserved ports by documented port
	paths    []string          // pairs of documented and actual text
	bin      string            // see programs
}

// Dir begins a run of the scenario in an empty directory.
func (s *Scenario) Dir(tb testing.TB) *Dir {
	tb.Helper()
	tb.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.skipped = s.skipped || tb.Skipped()
	})
	return &Dir{Path: tb.TempDir(), tb: tb, scenario: s, ports: make(map[string]string)}
}

// Relocate replaces a documented path or address from now on. If several match, the first one given wins.
func (d *Dir) Relocate(documented, actual string) { d.paths = append(d.paths, documented, actual) }

// Port returns the reserved port that replaces a documented one.
func (d *Dir) Port(documented string) string {
	if d.KeepPorts {
		return documented
	}
	if d.ports[documented] == "" {
		d.ports[documented] = strconv.Itoa(freeport.Port(d.tb))
	}
	return d.ports[documented]
}

// Addr returns Port on 127.0.0.1.
func (d *Dir) Addr(documented string) string { return "127.0.0.1:" + d.Port(documented) }

var port = regexp.MustCompile(`[ :=(][4-9]\d{3}\b`)

// localize replaces the paths and ports in a documented text.
func (d *Dir) localize(text string) string {
	text = strings.NewReplacer(d.paths...).Replace(text)
	return port.ReplaceAllStringFunc(text, func(match string) string { return match[:1] + d.Port(match[1:]) })
}

// File returns the content of a documented file. A relocated file goes by its new name.
func (d *Dir) File(name string) string {
	d.tb.Helper()
	text, found := d.lookUp(name)
	if !found {
		d.tb.Fatalf("%s: the scenario has no file %s", d.scenario.page, name)
	}
	return text
}

func (d *Dir) lookUp(name string) (text string, found bool) {
	for _, e := range slices.Concat(d.scenario.own, d.scenario.linked) {
		if e.name != "" && d.localize(e.name) == name {
			d.scenario.use(e)
			return d.localize(e.text), true
		}
	}
	return "", false
}

// Save writes documented files into the directory.
func (d *Dir) Save(names ...string) {
	d.tb.Helper()
	for _, name := range names {
		d.Write(name, d.File(name))
	}
}

// Write puts a file that the page leaves to the reader, such as a certificate, into the directory.
func (d *Dir) Write(name, text string) {
	d.tb.Helper()
	if err := os.WriteFile(filepath.Join(d.Path, name), []byte(text), 0o600); err != nil {
		d.tb.Fatal(err)
	}
}

// Read returns the content of a file in the directory.
func (d *Dir) Read(name string) string {
	d.tb.Helper()
	text, err := os.ReadFile(filepath.Join(d.Path, name))
	if err != nil {
		d.tb.Fatal(err)
	}
	return string(text)
}
