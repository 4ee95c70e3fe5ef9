//go:build integration

package lifetime

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Transform: probe.Driver{}}) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// directory accepts each user into the account of the same name, and defines that account. The accounts "left-X" and
// "right-X" import from each other.
type directory struct {
	auth.NoAccounts
	auth.NoTick
}

func (directory) Describe() auth.Description {
	return auth.Description{
		Name: "directory", Options: option.NewTable(), Reads: []auth.AttemptField{auth.ReadsUser},
		Capabilities: auth.ResolvesAccounts,
	}
}

func (d directory) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return d, nil
}

func (directory) Close(context.Context) error { return nil }

func (directory) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Key: a.User, Account: a.User}}, nil
}

func (directory) Resolve(_ context.Context, name string) (*auth.Account, error) {
	a := &auth.Account{Name: name, Limits: auth.Unlimited()}
	a.Streams = []auth.StreamLimits{{MaxMemory: -1, MaxStorage: -1, MaxStreams: -1, MaxConsumers: -1}}
	if other := strings.NewReplacer("left-", "right-", "right-", "left-").Replace(name); other != name {
		a.Exports = []auth.Export{{Subject: name}}
		a.Imports = []auth.Import{{Account: other, Subject: other}}
	}
	return a, nil
}

// The sources of accounts.
const (
	fromPlugin   = "auth: [{ driver: userpass }, { driver: directory }]\n"
	fromTemplate = `account_templates { customer { match: "c-*", jetstream: enabled } }
auth: [{ driver: userpass }, { driver: directory, accounts: ["c-*"] }]
deployments { accounts: ["c-*"] }
`
)

// site is a server on a manual clock.
type site struct {
	*testcluster.Server
	t             *testing.T
	clock         *clocktest.Manual
	base, monitor string
}

func start(t *testing.T, config string) *site {
	s := &site{t: t, clock: clocktest.NewAt(time.Now()), monitor: freeport.Addr(t)}
	s.base = fmt.Sprintf(`http: %q, ping_interval: "1000h", max_closed_clients: 1, system_account: SYS
jetstream { store_dir: %q, sync_interval: "1m" }
accounts {
  SYS { users: [{ user: sys, password: pw }] }
  APP { jetstream: enabled, users: [{ user: app, password: pw }] }
}
`, s.monitor, t.TempDir())
	drivers := testcluster.Drivers()
	drivers.Auth = append(drivers.Auth, directory{})
	drivers.Transform = append(drivers.Transform, probe.Driver{})
	s.Server = testcluster.Start(t, testcluster.Options{Clock: s.clock}).Reserve()
	s.Drivers = &drivers
	s.Settings.Standalone = true
	s.Settings.Config = s.base + config
	s.Start()
	t.Cleanup(s.Stop) // before the removal of its store
	return s
}

// as connects a user. The caller closes the connection, because a cleanup would keep it in the heap.
func (s *site) as(user string) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(s.URL(), nats.UserInfo(user, "pw"), nats.NoReconnect(), nats.Timeout(testcluster.Patience))
	must(s.t, err)
	return nc
}

// call publishes a message as a user, and returns what the transforms make of it, or why they reject it.
func (s *site) call(user, subject, payload string) string {
	s.t.Helper()
	nc := s.as(user)
	defer nc.Close()
	_, err := nc.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(m.Data) }) // a failure shows below
	must(s.t, err)
	m, err := nc.Request(subject, []byte(payload), testcluster.Patience)
	must(s.t, err)
	return m.Header.Get("Description") + string(m.Data)
}

func (s *site) expect(user, subject, payload, want string) {
	s.t.Helper()
	if got := s.call(user, subject, payload); !strings.Contains(got, want) {
		s.t.Fatalf("%s got %q on %s, want %q", user, got, subject, want)
	}
}

func (s *site) isLive(account string) bool {
	_, live := wiring.HostOf(s.Node().Host()).Accounts().Lookup(account)
	return live
}

func (s *site) awaitForgotten(accounts ...string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		s.clock.Elapse(10 * time.Second)
		for _, account := range accounts {
			if s.isLive(account) {
				return fmt.Errorf("account %s is still live", account)
			}
		}
		return nil
	})
}

func (s *site) metrics() string {
	response, err := http.Get("http://" + s.monitor + "/metrics")
	must(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(s.t, err)
	return string(text)
}

// deploy deploys the transform "own" on call.>. The code is a driver's name, or the path of a module or script.
func (s *site) deploy(user, code string) error {
	request := api.DeployRequest{Name: "own", Options: api.Options{"on": []byte(`"publish"`)}}
	request.Options["subjects"] = []byte(`"call.>"`)
	var module []byte
	var err error
	switch filepath.Ext(code) {
	case ".wasm":
		request.Kind = api.WASM
		module, err = os.ReadFile(code)
	case ".js":
		request.Kind = api.Script
		module, err = bundler.Build(code)
	default:
		request.Kind = api.Driver
		request.Driver = code
	}
	must(s.t, err)
	nc := s.as(user)
	defer nc.Close()
	_, err = client.New(nc).Deploy(s.t.Context(), request, module)
	return err
}

func (s *site) removeAll(owner string) {
	s.t.Helper()
	nc := s.as("sys")
	defer nc.Close()
	_, err := client.New(nc).RemoveAll(s.t.Context(), owner)
	must(s.t, err)
}

func absolute(t *testing.T, path string) string {
	path, err := filepath.Abs(path)
	must(t, err)
	return path
}

func modulePath(t *testing.T, name string) string {
	return absolute(t, "../../../wasm/testdata/"+name+".wasm")
}

func scriptPath(t *testing.T, source string) string {
	runtimes.LargeGuest(t)
	path := filepath.Join(t.TempDir(), "script.js")
	must(t, os.WriteFile(path, []byte(source), 0o600))
	return path
}

// sandboxed names a module or script, whose timeout stays out of the way on a busy machine.
func sandboxed(runtime, path string) string {
	return fmt.Sprintf(`%s: %q, limits { timeout: "1m" }`, runtime, path)
}

// probes are the places of package probe's transform, by runtime.
var probes = map[string]func(*testing.T) string{
	"compiled in": func(*testing.T) string { return "driver: probe" },
	"process":     func(t *testing.T) string { return fmt.Sprintf("process: %q", absolute(t, os.Args[0])) },
	"module":      func(t *testing.T) string { return sandboxed("wasm", modulePath(t, "services")) },
	"script": func(t *testing.T) string {
		runtimes.LargeGuest(t)
		return sandboxed("script", absolute(t, "../../system/plugins/testdata/probe.js"))
	},
}

func transform(name, place, grants string) string {
	const format = `transforms: [{ name: %s, %s, on: publish, subjects: "call.>", timeout: "1m", grants { %s } }]`
	return fmt.Sprintf(format, name, place, grants) + "\n"
}
