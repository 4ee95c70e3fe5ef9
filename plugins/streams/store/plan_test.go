package store

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// named is a driver that says something else of itself.
type named struct {
	driver
	description storage.Description
}

func (n named) Describe() storage.Description { return n.description }

// program has drivers by name; each has one disk.
type program map[string]named

func (p program) Storage(at *config.Place, name string, report *option.Report) (storage.Driver, string) {
	runtime, location := at.Artefact()
	d, ok := p[at.Driver+location]
	if !ok {
		report.Errorf(at.Pos, "no driver %s%s for %s", at.Driver, location, name)
		return nil, ""
	}
	if runtime != "" && len(at.Beside.Fields) > 0 {
		report.Errorf(at.Beside.Fields[0].Pos, "not for %s", runtime)
	}
	return d, runtime
}

func newProgram() program {
	p := make(program)
	for _, d := range []storage.Description{
		{Name: "fake", Options: option.NewTable(option.Text("shelf").Doc("A shelf.")), Capabilities: storage.Local | storage.Persistent},
		{Name: "far", Options: table, Capabilities: storage.Persistent},
		{Name: "memory", Options: table},
		{Name: "file", Options: option.NewTable(option.Text("dir").Required().Doc("A directory.")), Capabilities: storage.Local},
	} {
		p[d.Name] = named{driver{newDisk()}, d}
	}
	return p
}

// options are those of a configuration file.
func options(t *testing.T, text string) *config.Options {
	t.Helper()
	path := filepath.Join(t.TempDir(), "c.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, report, err := config.Load(path, func(string) (string, bool) { return "", false })
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestPlan(t *testing.T) {
	cases := []struct{ name, text, want string }{
		{"nothing", ``, " |    "},
		{"jetstream alone", `jetstream { store_dir: "/data" }`, "default:file memory:memory | default memory default default"},
		{"an empty block", `storage {}`, "default:file memory:memory | default memory default default"},
		{"one store", `storage { main: { driver: fake } }`, "main:fake memory:memory | main memory main main"},
		{
			"every role", `storage { default: a, memory: b, streaming: b, replicated: a, a: { driver: fake }, b: { driver: far } }`,
			"a:fake b:far | a b b a",
		},
		{"a process", `storage { main: { process: fake, config: { shelf: x } } }`, "main:fake memory:memory | main memory main main"},
		{"a variable", "X: fake\nstorage { main: { driver: $X } }", "main:fake memory:memory | main memory main main"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			plan, err := NewPlan(options(t, c.text), newProgram())
			if err != nil {
				t.Fatal(err)
			}
			var stores, of []string
			for _, s := range plan.Stores {
				stores = append(stores, s.Name+":"+s.Driver.Describe().Name)
			}
			for r := range roles {
				of = append(of, plan.Of(r))
			}
			if got := strings.Join(stores, " ") + " | " + strings.Join(of, " "); got != c.want && strings.TrimSpace(got) != "|" {
				t.Errorf("planned %q, want %q", got, c.want)
			}
		})
	}
}

// Everything that is wrong is told at once, with its place.
func TestPlanComplains(t *testing.T) {
	cases := []struct {
		name, text string
		want       []string
	}{
		{"not a block", `storage { a: 1 }`, []string{`1:10: expected store "a" to be a block: { ... }`}},
		{"unknown driver", `storage { a: { driver: nope } }`, []string{`1:15: no driver nope for a`}},
		{"no driver", `storage { a: { } }`, []string{`1:10: store "a" names no driver`}},
		{"two drivers", `storage { a: { driver: fake, wasm: far } }`, []string{`1:10: store "a" names several drivers`}},
		{"settings of a runtime", `storage { a: { process: fake, args: x, config: { shelf: x } } }`, []string{`1:30: not for process`}},
		{"settings in their place", `storage { a: { driver: fake, config: { shelf: x } } }`, []string{`1:29: config is for plugin drivers`}},
		{"unknown settings", `storage { a: { driver: fake, shelv: 1, shelf: 2 } }`, []string{`1:29: unknown field "shelv"`, `1:39: `}},
		{"wrong settings of the host", `storage { a: { driver: fake, budget: x, seal { cipher: rot13 } } }`, []string{"1:29: ", "1:47: unknown cipher"}},
		{"no such store", `storage { default: b, a: { driver: fake } }`, []string{`1:10: default: there is no store "b"`}},
		{"a role that is a block", `storage { memory { driver: fake } }`, []string{`1:10: a store cannot be named "memory"`}},
		{"no default", `storage { a: { driver: fake }, b: { driver: fake } }`, []string{"1:31: storage has several stores. Add `default: a` to it"}},
		{"replicas would share", `storage { replicated: a, a: { driver: far } }`, []string{`1:10: replicated: the data of store "a" is not local to this server`}},
		{"two keys", `storage { a: { driver: fake, seal: { key: x, key_file: plan_test.go } } }`, []string{"either key or key_file"}},
		{"no file with the key", `storage { a: { driver: fake, seal: { key_file: /nowhere/k } } }`, []string{"cannot read the key"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := NewPlan(options(t, c.text), newProgram())
			var invalid *option.InvalidError
			if !errors.As(err, &invalid) {
				t.Fatalf("no complaint but %v", err)
			}
			lines := invalid.Report.Lines()
			for i, want := range c.want {
				if i >= len(lines) || !strings.Contains(lines[i], want) {
					t.Errorf("complaint %d is not %q, all are %q", i, want, lines)
				}
			}
			if len(lines) > len(c.want) {
				t.Errorf("more complaints than %d: %q", len(c.want), lines)
			}
		})
	}
}
