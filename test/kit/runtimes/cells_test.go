//go:build integration

package runtimes_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/runtimes/moody"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var kinds = map[string]plugin.Drivers{
	"deployed": {Auth: token.Driver{}, Transform: mapping.Driver{}, Storage: memory.Driver{}},
	"faulty":   {Auth: moody.Auth{}, Transform: moody.Transform{}, Storage: moody.Storage{}},
}

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, "faulty") {
		runtimes.Main(m, kinds["faulty"])
	}
	runtimes.Main(m, kinds["deployed"])
}

// cell is a driver in a runtime.
type cell struct {
	*artefact.Plugin
	faulty    bool
	dir, seen string // a folder for its files, and the path that this has for the driver
}

// Every contract holds in every runtime, with a driver that users deploy and with one that injects faults.
func TestNineCells(t *testing.T) {
	kits := map[string]func(*testing.T, cell){"Auth": authKit, "Transform": transformKit, "Storage": storageKit}
	for contract, kit := range kits {
		for kind, d := range kinds {
			faulty, dir := kind == "faulty", t.TempDir()
			t.Run(contract+"/compiled in/"+kind, func(t *testing.T) {
				kit(t, cell{&artefact.Plugin{Auth: d.Auth, Transform: d.Transform, Storage: d.Storage}, faulty, dir, dir})
			})
			// A faulty driver gets every check of the deployed one, and more, so it stands for both at the default size.
			repeats := !faulty
			t.Run(contract+"/process/"+kind, func(t *testing.T) {
				if repeats {
					testsize.FullOnly(t)
				}
				if contract == "Storage" {
					testsize.ExtendedOnly(t)
				}
				kit(t, cell{runtimes.Process(t, kind), faulty, dir, dir})
			})
			t.Run(contract+"/wasm/"+kind, func(t *testing.T) {
				if repeats {
					testsize.FullOnly(t)
				}
				if contract == "Storage" {
					testsize.ExtendedOnly(t)
				}
				driver := reflect.ValueOf(d).FieldByName(contract).Elem().Type()
				guest := runtimes.Guest{Package: driver.PkgPath(), Contract: contract, Driver: "driver." + driver.Name() + "{}"}
				if faulty && contract == "Storage" {
					guest.Settings = fmt.Sprintf(`{"limits": {"timeout": "1m", "memory": 268435456}, "grants": {"files": %q}}`, dir)
				}
				kit(t, cell{runtimes.WASM(t, guest), faulty, dir, "."})
			})
		}
	}
}

func authKit(t *testing.T, c cell) {
	authtest.Run(t, authtest.Suite{Driver: c.Auth, Settings: `{"token": "S3Cr3T0k3n!"}`, Cases: []authtest.Case{
		{Name: "right", Attempt: auth.Attempt{Type: auth.Standard, Token: "S3Cr3T0k3n!"}, Outcome: auth.Accept},
		{Name: "wrong", Attempt: auth.Attempt{Type: auth.Standard, Token: "another one"}, Outcome: auth.NotMine},
		{Name: "poison", Attempt: auth.Attempt{Type: auth.Standard, Token: moody.Poison}, Outcome: auth.NotMine, Fails: c.faulty},
	}})
}

func transformKit(t *testing.T, c cell) {
	on := func(subject string) transform.Message { return transform.Message{Subject: []byte(subject)} }
	transformtest.Run(t, transformtest.Suite{Driver: c.Transform, Settings: `{"mappings": {"a": "b"}}`, Cases: []transformtest.Case{
		{Name: "mapped", Message: on("a"), Want: []transformtest.Want{{Verdict: transform.Replaced, Messages: []transform.Message{on("b")}}}},
		{Name: "poison", Message: on(moody.Poison), Want: []transformtest.Want{{Verdict: transform.Unchanged}}, Fails: c.faulty},
	}})
}

func storageKit(t *testing.T, c cell) {
	s := storagetest.Suite{Driver: c.Storage, Settings: func(testing.TB) string { return `{}` }, Histories: 3, Slow: true}
	if c.faulty {
		s.Workers = 4
		s.Class, s.Settings, s.Damage, s.Break = storage.SurvivesProcess, c.freshStore, c.damageStore, c.breakStore
	}
	if driver, ok := c.Storage.(interface{ KillHook() func() }); ok {
		s.Kill = func() {
			if err := moody.Unlock(c.dir); err != nil {
				t.Error(err)
			}
			driver.KillHook()()
		}
	}
	storagetest.Run(t, s)
}

func (c cell) freshStore(t testing.TB) string {
	dir, err := os.MkdirTemp(c.dir, "")
	must(t, err)
	return fmt.Sprintf(`{"dir": %q}`, c.seen+"/"+filepath.Base(dir))
}

// folder is where the test finds the store that has these settings.
func (c cell) folder(t testing.TB, settings string) string {
	var s struct{ Dir string }
	must(t, json.Unmarshal([]byte(settings), &s))
	return filepath.Join(c.dir, filepath.Base(s.Dir))
}

func (c cell) damageStore(t testing.TB, settings string, log storage.LogID, seq uint64) {
	must(t, moody.Damage(c.folder(t, settings), log, seq))
}

func (c cell) breakStore(t testing.TB, settings string) func() {
	mend, err := moody.Break(c.folder(t, settings))
	must(t, err)
	return func() { must(t, mend()) }
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
