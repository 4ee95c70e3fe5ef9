package wasm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm/fuel"
)

func TestSettingsOutsideTheirRangeAreRefused(t *testing.T) {
	t.Parallel()
	for settings, err := range map[string]string{
		`"limits": {"memory": 65536, "fuel": 1000, "instances": 1}`: "",
		`"limits": {"memory": 4294967296, "instances": 1024}`:       "",
		`"limits": {"memory": 65535}`:                               "expected 64K to 4G",
		`"limits": {"memory": 4294967297}`:                          "expected 64K to 4G",
		`"limits": {"fuel": 999}`:                                   "expected 1000 or more",
		`"limits": {"instances": 0}`:                                "expected 1 to 1024",
		`"limits": {"instances": 1025}`:                             "expected 1 to 1024",
		`"grants": {"files": [7]}`:                                  "files are granted by the path of a folder",
	} {
		_, got := conformance.Settings(t, optionsTable, "{"+settings+"}")
		wantError(t, got, err)
	}
	want(t, "default instances", limitsOf(nil).instances, 2*runtime.GOMAXPROCS(0))
}

func TestGrantedFilesMustExistAndHaveDistinctNames(t *testing.T) {
	t.Parallel()
	for files, err := range map[string]string{
		`"testdata"`: "", `["doc.go", "wasi.go"]`: "", `"none"`: "granted folder", `["none"]`: "granted file",
		`["testdata"]`: "is not a regular file", `["doc.go", "./doc.go"]`: "have the same name",
	} {
		wantError(t, checkGrantedFiles(artefactWith(t, `{"grants": {"files": `+files+`}}`).Settings), err)
	}
}

func TestMissingGrantsAreNamedWithTheirRemedy(t *testing.T) {
	t.Parallel()
	const most = `"clock": true, "random": true, "log": true, "metrics": true, "files": "."`
	check := func(name, settings string) error {
		a := artefactWith(t, settings)
		a.Name, a.Location = name, "testdata/granted.wasm"
		return Runtime{}.CheckGrants(a)
	}
	must(t, check("", `{"grants": {"state": 1, `+most+`}}`))
	err := check("storage/main", `{"grants": {`+most+`}}`)
	wantError(t, err, `store "main"`)
	wantError(t, err, "state")
	want(t, "names the place of a new block", strings.Contains(err.Error(), "next to"), false)
	wantError(t, check("other/main", "{}"), "the plugin, next to its `wasm`")
	wantError(t, Runtime{}.CheckGrants(&artefact.Artefact{Location: "doc.go"}), "not a WebAssembly module")

	var report option.Report
	value := conformance.Value(t, "{}")
	value.Pos.File = "trellis.toml"
	a := &artefact.Artefact{Location: "testdata/granted.wasm"}
	a.Settings = optionsTable.Read(option.NewNode("config", value.Pos, value, &report))
	wantError(t, Runtime{}.CheckGrants(a), "clock = true")
	m, err := Runtime{}.Describe(t.Context(), a)
	want(t, "described without its grants", []any{m.Transform != nil, err}, "[true <nil>]")
	_, err = Runtime{}.Describe(t.Context(), &artefact.Artefact{Location: "doc.go"})
	wantError(t, err, "not a WebAssembly module")
}

func TestListOfImportsEndsAtTheFirstThatIsNoFunction(t *testing.T) {
	t.Parallel()
	const function = "\x01m\x01f\x00\x00"
	for entries, names := range map[string]int{
		"\x02" + function + function: 2, "\x01" + function + function: 1, "\x03" + function: 1,
		"\x03" + function + "\x01m\x01g\x03\x00" + function: 1, "\x02" + function + "\x01m\x01f": 1,
		"\x02\x01m\x01f\x00": 1, "\x01\x01m\x09f\x00\x00": 0, "": 0,
	} {
		found := 0
		for range functionImports(fmt.Appendf(nil, "%s\x02%c%s", preamble, len(entries), entries)) {
			found++
		}
		want(t, fmt.Sprintf("%q", entries), found, names)
	}
}

func TestFileIsCheckedBeforeItIsRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	huge := filepath.Join(dir, "huge.wasm")
	must(t, errors.Join(os.WriteFile(huge, nil, 0o600), os.Truncate(huge, maxModuleSize+1)))
	for path, text := range map[string]string{dir: "is not a regular file", huge: "the limit is 128 MiB"} {
		_, err := Runtime{}.Inspect(&artefact.Artefact{Location: path})
		wantError(t, err, text)
	}
}

func TestManifestBesideAFileDoesNotDescribeADeployedModule(t *testing.T) {
	t.Parallel()
	module, _ := newPuppet()
	a := &artefact.Artefact{Location: filepath.Join(t.TempDir(), "puppet.wasm")}
	must(t, os.WriteFile(a.Location, module, 0o600))
	must(t, os.WriteFile(artefact.ManifestFile(a.Location), []byte(`{"version": "2", "auth": {"name": "a"}}`), 0o600))
	m, err := Runtime{}.Inspect(a)
	want(t, "version", []any{m.Version, err}, "[2 <nil>]")
	for _, a.Content = range []string{string(module), preamble} {
		_, err = Runtime{}.Inspect(a)
		wantError(t, err, artefact.ErrNoManifest.Error())
	}
	empty, err := WithManifest([]byte(preamble), authManifest(0))
	must(t, err)
	a.Content = string(empty)
	_, err = Runtime{}.Load(t.Context(), a)
	wantError(t, err, "it exports no memory")
}

func TestModuleWithoutAManifestIsAskedForOneAndGetsNoServices(t *testing.T) {
	t.Parallel()
	manifest, err := json.Marshal(authManifest(0))
	must(t, err)
	for name, test := range map[string]struct {
		manifest []byte
		failure  error
		err      string
	}{
		"answers": {manifest: manifest},
		"fails":   {failure: errors.New("no licence"), err: "Describe fails: no licence"},
		"traps":   {failure: errTrap, err: "trapped: unreachable"},
		"garbage": {manifest: []byte("{"), err: "JSON"},
	} {
		subtest(t, name, func(t *testing.T) {
			module, number := newPuppet()
			s := newStage()
			s.call = func(p puppet, _ *frame.Question, r *frame.Reply) error {
				for _, call := range []frame.Call{
					frame.Announce, frame.Server, frame.Ask, frame.Sign, frame.Seal, frame.Unseal,
				} {
					if !errors.Is(p.callHost(frame.Appeal{Call: call}).Failure, host.ErrNotGranted) {
						s.note("%v", call)
					}
				}
				r.Manifest = test.manifest
				return test.failure
			}
			describing.Store(number, s)
			a, payer := artefactWith(t, "{}"), newTenant(64<<20)
			a.Content = string(module)
			p, err := Runtime{}.Load(payer.context(t), a)
			wantError(t, err, test.err)
			want(t, "granted services", s.seen(), "[]")
			if err == nil {
				want(t, "plugin", []any{p.Auth.Describe().Name, p.Status().State}, []any{"puppet", artefact.Idle})
				want(t, "the code stays for the first driver", payer.used() > 0, true)
			}
			elapse(unloadDelay)
			want(t, "charge", payer.used(), 0)
		})
	}
}

func TestAdmissionDependsOnWhoPays(t *testing.T) {
	t.Parallel()
	const size, usual = 1 << 10, baseCeiling + 64<<10
	limited, smallServer := newTenant(1000).Payer, tenantOfServer(64<<20)
	committed := budget.Payer{Account: limited.Account, Committed: true}
	for name, test := range map[string]struct {
		payer   budget.Payer
		cost    fuel.Cost
		failure error
		limit   int64
		err     string
	}{
		"operator":           {cost: fuel.Cost{Scratch: 1 << 40, Time: time.Hour}, limit: usual},
		"operator, too much": {failure: fuel.ErrCost, limit: usual, err: "the module is too costly"},
		"malformed":          {payer: limited, failure: errors.New("odd"), limit: 2000, err: "not a guest: odd"},
		"at the limits": {payer: limited, cost: fuel.Cost{Scratch: 999, Function: 1, Time: 2 * time.Minute},
			limit: 2000},
		"above the limit": {payer: limited, cost: fuel.Cost{Scratch: 1000, Function: 1}, limit: 2000,
			err: "1000 bytes that budgets.max_memory allows: it needs 1001"},
		"committed":           {payer: committed, cost: fuel.Cost{Scratch: 5000}, limit: usual},
		"committed, too much": {payer: committed, failure: fuel.ErrCost, limit: usual, err: "the module is too costly"},
		"large server": {payer: tenantOfLargeServer(), failure: fuel.ErrCost, limit: usual,
			err: "that the default of budgets.max_memory allows"},
		"small server": {payer: smallServer, failure: fuel.ErrCost, limit: 2 * smallServer.MaxMemory(),
			err: "that budgets.server_memory allows"},
	} {
		_, err := admitBy(func(_ []byte, limit int64) (fuel.Cost, error) {
			want(t, "limit for "+name, limit, test.limit)
			return test.cost, test.failure
		}, make([]byte, size), test.payer)
		wantError(t, err, test.err)
	}
	threads := func(function int64, payer budget.Payer) int {
		return (&guest{cost: fuel.Cost{Function: function}}).compilerThreads(payer)
	}
	want(t, "threads", []int{threads(0, budget.Payer{}), threads(0, limited), threads(baseCeiling, budget.Payer{})},
		[]int{runtime.GOMAXPROCS(0), 1, 1})
}

func transformManifest(state transform.State) artefact.Manifest {
	return artefact.Manifest{Transform: &transform.Description{
		Name: "puppet", Hooks: transform.OnPublish, Reads: transform.Payload, Options: puppetOptions, State: state,
	}}
}

// deploy returns a new puppet as a tenant deploys it.
func deploy(t *testing.T, m artefact.Manifest, settings string) *artefact.Artefact {
	module, _ := newPuppet()
	module, err := WithManifest(module, m)
	must(t, err)
	a := artefactWith(t, settings)
	a.Content = string(module)
	return a
}

func TestTenantPaysNothingForAModuleThatIsRefusedOrClosed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, payer := deploy(t, transformManifest(transform.Stateless), "{}"), newTenant(8<<20)
		ctx, s := payer.context(t), newStage()
		p, err := Runtime{}.Load(ctx, a)
		must(t, err)
		want(t, "charge after Load", payer.used(), 0)
		open := func() (transform.Transformer, error) {
			return p.Transform.Open(ctx, settingsOf(t, puppetOptions, "{}"), s)
		}
		for _, left := range []int64{1, 1 << 20} { // too little for the code, and for an instance
			payer.Account.Force(8<<20 - left)
			_, err = open()
			payer.Account.Release(8<<20 - left)
			want(t, fmt.Sprint("after ", err), []any{budget.IsRefusal(err), payer.used()}, "[true 0]")
		}
		payer.Account.Force(8 << 20)
		_, err = Runtime{}.Load(ctx, a)
		want(t, "Load is refused", budget.IsRefusal(err), true)
		payer.Account.Release(8 << 20)
		s.call = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("no licence") }
		_, err = open()
		want(t, "error and charge", []any{err, payer.used()}, "[no licence 0]")
		s.call = nil
		opened, err := open()
		must(t, err)
		program := opened.(*transformer).program
		code, known := codeSize(program.module)
		if !known {
			code = program.cost.Code
		}
		want(t, "charge", payer.used(), program.cost.Module+code+program.cost.Instance+17*pageSize)
		must(t, opened.Close(ctx))
		want(t, "charge after Close", payer.used(), 0)
	})
}

func TestUnusableCacheCostsOneWarning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, test := range []struct {
			cache    string
			warnings int
		}{{"", 0}, {t.TempDir(), 0}, {"doc.go", 1}} {
			a, s := deploy(t, authManifest(0), "{}"), newStage()
			a.Cache, a.Log = test.cache, s.Log()
			p, err := Runtime{}.Load(t.Context(), a)
			must(t, err)
			for range 2 {
				must(t, openAuth(t, p, s).Close(t.Context()))
			}
			want(t, "warnings", s.logged("The cache of compiled modules cannot be used"), test.warnings)
		}
	})
}

func TestGuestGetsItsSettingsUnderTheirDeclaredNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		inner := option.NewTable(option.Text("to").Alias("target"))
		table := option.NewTable(option.Text("name").Alias("title"), option.Block("main", inner),
			option.Blocks("routes", inner), option.TextMap("labels"))
		s := newStage()
		s.SetNow(time.Unix(77, 0))
		s.call = func(_ puppet, q *frame.Question, _ *frame.Reply) error {
			s.note("%d %t %s", q.Now.Unix(), q.Contract == frame.Auth, bytes.Join(bytes.Fields(q.Settings), nil))
			return nil
		}
		p, _, _ := loadPuppet(t, artefact.Manifest{Auth: &auth.Description{Name: "puppet", Options: table}}, "{}")
		a, err := p.Auth.Open(t.Context(), settingsOf(t, table,
			`{"Title": "a", "MAIN": {"target": "b"}, "routes": [{"Target": "c"}], "labels": {"Title": "d"}}`), s)
		must(t, err)
		must(t, a.Close(context.Background()))
		want(t, "request", s.seen(),
			`[77 true {"name":"a","main":{"to":"b"},"routes":[{"to":"c"}],"labels":{"Title":"d"}}]`)

		latin1 := settingsOf(t, table, `{"name": "a"}`)
		latin1.Written().Fields[0].Value.Text = "caf\xe9"
		_, err = p.Auth.Open(t.Context(), latin1, s)
		wantError(t, err, "not valid UTF-8")
	})
}

func TestGrantedFolderIsClosedWithItsDriver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, authManifest(0), `{"grants": {"files": "."}}`)
		a := openAuth(t, p, newStage())
		must(t, a.Close(t.Context()))
		_, err := a.hostState.files.Stat("doc.go")
		want(t, "closed", errors.Is(err, os.ErrClosed), true)
	})
}

func TestModuleThatLacksGrantsCannotUseThemAndSharesNoCode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		read := func(settings string) *plugin {
			a := artefactWith(t, settings)
			a.Location = "testdata/granted.wasm"
			g, module, err := readGuest(t.Context(), a)
			must(t, err)
			p, err := newPlugin(t.Context(), a, g, module)
			must(t, err)
			return p
		}
		const most = `"random": true, "log": true, "metrics": true, "state": 1, "files": "."`
		lacking, granted := read(`{"grants": {`+most+`}}`), read(`{"grants": {"clock": true, `+most+`}}`)
		want(t, "the metered module is shared", lacking.meteredBytes == granted.meteredBytes, true)
		for _, test := range []struct {
			plugin *plugin
			err    string
		}{{lacking, "clock needs the grant clock"}, {granted, ""}} {
			p := &artefact.Plugin{Transform: &transformDriver{plugin: test.plugin}}
			batch := &transform.Batch{Messages: []transform.Message{{Payload: []byte("c")}}}
			module := openModule(t.Context(), t, p, newStage())
			wantError(t, module.Transform(t.Context(), batch, new(transform.Answer)), test.err)
		}
	})
}
