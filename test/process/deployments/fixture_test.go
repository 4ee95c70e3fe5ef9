//go:build integration

package deployments

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

const accounts = `
accounts {
  APP { jetstream: enabled, users: [ { user: app, password: app } ] }
  OTHER { users: [ { user: other, password: other } ] }
  GUEST { users: [ { user: guest, password: guest } ] }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
`

const (
	block     = "deployments { accounts: [APP, OTHER] }\n"
	jetStream = "jetstream { store_dir: js }\n"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// process is a server that keeps its ports and directory across restarts.
type process struct {
	*server.Server
	t       *testing.T
	name    string
	options server.Options
}

func newProcess(t *testing.T, name, config string) *process {
	config = "server_name: " + name + "\n" + accounts + config
	options := server.Options{Listen: freeport.Addr(t), Dir: t.TempDir(), Config: config}
	return &process{t: t, name: name, options: options}
}

func startSingle(t *testing.T, config string) *process {
	p := newProcess(t, "n1", config)
	p.start()
	return p
}

// newCluster returns n servers that are not started.
func newCluster(t *testing.T, n int, config string) (all []*process) {
	var addresses, routes []string
	for i := range n {
		addresses = append(addresses, freeport.Addr(t))
		routes = append(routes, strconv.Quote("nats-route://"+addresses[i]))
	}
	for i, address := range addresses {
		cluster := fmt.Sprintf("cluster { name: C1, listen: %q, routes: [%s] }\n", address, strings.Join(routes, ", "))
		all = append(all, newProcess(t, fmt.Sprint("n", i+1), cluster+config))
	}
	return all
}

func startCluster(t *testing.T, config string) []*process {
	all := newCluster(t, 3, jetStream+config)
	start(all...)
	awaitMembers(all...)
	return all
}

func (p *process) start() { start(p) }

func start(all ...*process) {
	for _, p := range all {
		p.Server = server.Launch(p.t, p.options)
	}
	for _, p := range all {
		p.WaitFor("Server is ready")
	}
}

// awaitMembers waits until a change through any of the servers reaches all of them.
func awaitMembers(all ...*process) {
	t := all[0].t
	probe := mapping("probe", "probe.a", "probe.b")
	for _, p := range all {
		sys := p.as("sys")
		poll.Until(t, func() error {
			result, err := sys.Deploy(t.Context(), probe, nil)
			if err == nil && len(result.Servers) != len(all) {
				return fmt.Errorf("%s reaches only %v", p.name, result.Servers)
			}
			return err
		})
	}
}

// user is a connection with a deployment client on it.
type user struct {
	*client.Client
	conn *nats.Conn
	t    *testing.T
}

func (p *process) as(name string) *user {
	p.t.Helper()
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	conn, err := nats.Connect("nats://"+p.options.Listen, nats.UserInfo(name, name), nats.NoReconnect(),
		nats.Timeout(server.Patience), quiet)
	check(p.t, err)
	p.t.Cleanup(conn.Close)
	return &user{Client: client.New(conn), conn: conn, t: p.t}
}

func (u *user) deploy(request api.DeployRequest, module []byte) *api.Result {
	u.t.Helper()
	result, err := u.Deploy(u.t.Context(), request, module)
	check(u.t, err)
	return result
}

func (u *user) subscribe(subject string) *nats.Subscription {
	u.t.Helper()
	sub, err := u.conn.SubscribeSync(subject)
	check(u.t, err)
	check(u.t, u.conn.Flush())
	return sub
}

// pass publishes a message and returns it as the user receives it, or the status of its rejection.
func (u *user) pass(subject, payload string) *nats.Msg {
	u.t.Helper()
	sub := u.subscribe(">")
	defer sub.Unsubscribe() //nolint:errcheck // the connection may be closed
	reply := u.conn.NewInbox()
	check(u.t, u.conn.PublishRequest(subject, reply, []byte(payload)))
	for {
		m, err := sub.NextMsg(server.Patience)
		check(u.t, err)
		if m.Reply == reply || m.Subject == reply {
			return m
		}
	}
}

// version returns the stamp that a message on a subject gets, or "" for none.
func (u *user) version(subject string) string {
	u.t.Helper()
	m := u.pass(subject, "x")
	if status := m.Header.Get("Status"); status != "" {
		u.t.Fatalf("a message on %s was rejected: %s", subject, m.Header.Get("Description"))
	}
	return m.Header.Get("Version")
}

// expectVersion checks the stamp on orders.probe on each server, without waiting.
func expectVersion(t *testing.T, want string, all ...*process) {
	t.Helper()
	for _, p := range all {
		if got := p.as("app").version("orders.probe"); got != want {
			t.Fatalf("%s runs version %q, want %q", p.name, got, want)
		}
	}
}

func expectError(t *testing.T, err error, code api.Code, words ...string) {
	t.Helper()
	var failure *api.Error
	if !errors.As(err, &failure) || failure.Code != code {
		t.Fatalf("got %#v, want the code %s", err, code)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the error lacks %q: %v", word, err)
		}
	}
}

func modulePath(name string) string {
	path, _ := filepath.Abs(filepath.Join("..", "..", "..", "wasm", "testdata", name+".wasm"))
	return path
}

// module returns a module of wasm/testdata. stamp sets the header Version, and traps on the payload "deadly". hostile
// traps on "t" and loops on "l".
func module(t *testing.T, name string) []byte {
	data, err := os.ReadFile(modulePath(name))
	check(t, err)
	return data
}

// padded returns a module with a custom section of n bytes, which gives it another digest.
func padded(module []byte, n int) []byte {
	section := append([]byte{1, 'p'}, make([]byte, n)...)
	module = append(module[:len(module):len(module)], 0)
	for size := len(section); ; size >>= 7 {
		if size < 0x80 {
			return append(append(module, byte(size)), section...)
		}
		module = append(module, byte(size)|0x80)
	}
}

func options(format string, args ...any) (o api.Options) {
	if err := json.Unmarshal(fmt.Appendf(nil, "{"+format+"}", args...), &o); err != nil {
		panic(err)
	}
	return o
}

// stamp deploys the module stamp on orders.>.
func stamp(version int) api.DeployRequest {
	return api.DeployRequest{
		Name: "stamp", Kind: api.WASM,
		Options: options(`"on": "publish", "subjects": "orders.>", "config": {"version": %d}`, version),
	}
}

func mapping(name, from, to string) api.DeployRequest {
	return api.DeployRequest{
		Name: name, Kind: api.Driver, Driver: "mapping",
		Options: options(`"on": "publish", "subjects": %q, "emit": ">", "config": {"mappings": {%[1]q: %q}}`, from, to),
	}
}

// with returns a request with more options.
func with(request api.DeployRequest, more string) api.DeployRequest {
	all := options("%s", more)
	for key, value := range request.Options {
		if all[key] == nil {
			all[key] = value
		}
	}
	request.Options = all
	return request
}
