//go:build integration

package deployments

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// load publishes numbered messages through some servers, and checks that each arrives once, in order, and stamped with
// a version that never falls.
type load struct {
	t        *testing.T
	stopping atomic.Bool
	running  sync.WaitGroup
	bursts   []atomic.Int64 // by publisher
}

const burst = 20

func startLoad(t *testing.T, through ...*process) *load {
	l := &load{t: t, bursts: make([]atomic.Int64, len(through))}
	for i, p := range through {
		app, subject := p.as("app"), "orders."+p.name
		sub := app.subscribe(subject)
		l.running.Go(func() {
			if err := l.publish(app.conn, sub, &l.bursts[i]); err != nil {
				t.Errorf("%s: %v", p.name, err)
			}
		})
	}
	t.Cleanup(l.stop)
	return l
}

func (l *load) publish(conn *nats.Conn, sub *nats.Subscription, bursts *atomic.Int64) error {
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for sent, newest := 0, 1; !l.stopping.Load(); sent += burst {
		for n := range burst {
			if err := conn.Publish(sub.Subject, []byte(strconv.Itoa(sent+n))); err != nil {
				return err
			}
		}
		for n := range burst {
			m, err := sub.NextMsg(server.Patience)
			if err != nil {
				return fmt.Errorf("message %d: %w", sent+n, err)
			}
			version, _ := strconv.Atoi(m.Header.Get("Version"))
			if string(m.Data) != strconv.Itoa(sent+n) || version < newest || len(m.Header.Values("Version")) != 1 {
				return fmt.Errorf("got %s with %v, want %d of version %d or later", m.Data, m.Header, sent+n, newest)
			}
			newest = version
		}
		bursts.Add(1)
		<-pace.C
	}
	return nil
}

// awaitTraffic waits until each publisher has begun and finished another burst.
func (l *load) awaitTraffic() {
	for i := range l.bursts {
		before := l.bursts[i].Load()
		poll.Until(l.t, func() error {
			if l.bursts[i].Load() < before+2 && !l.t.Failed() {
				return fmt.Errorf("publisher %d is stuck", i)
			}
			return nil
		})
	}
}

func (l *load) stop() {
	l.stopping.Store(true)
	l.running.Wait()
}

// shadowing starts a deployment with an endless shadow run, and returns once that has begun. wait returns its error.
func shadowing(u *user, request api.DeployRequest, module []byte) (wait func() error) {
	u.t.Helper()
	request.Shadow = time.Hour
	began, done := make(chan struct{}), make(chan error, 1)
	u.Progress = func(status string) {
		if strings.HasPrefix(status, "shadowing") {
			close(began)
		}
	}
	go func() {
		_, err := u.Deploy(context.Background(), request, module)
		done <- err
	}()
	select {
	case <-began:
	case err := <-done:
		u.t.Fatalf("the shadow run has not begun: %v", err)
	}
	return func() error { return <-done }
}

// deployEventually repeats a deployment while the cluster recovers from a kill.
func deployEventually(u *user, request api.DeployRequest, module []byte) {
	u.t.Helper()
	poll.Until(u.t, func() error {
		_, err := u.Deploy(u.t.Context(), request, module)
		return err
	})
}

func TestUpgradesUnderLoadLoseNothing(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := startCluster(t, block+"max_payload: 64KB\n")
	wasm := module(t, "stamp")
	all[0].as("app").deploy(stamp(1), padded(wasm, 1<<20))
	traffic := startLoad(t, all...)
	last := testsize.Pick(4, 40)
	for version := 2; version <= last; version++ {
		traffic.awaitTraffic()
		onlyConfig := options(`"config": {"version": %d}`, version)
		request := api.DeployRequest{Name: "stamp", Kind: api.WASM, Options: onlyConfig}
		result := all[version%3].as("app").deploy(request, padded(wasm, version))
		if !slices.Equal(result.Servers, []string{"n1", "n2", "n3"}) || result.Current.Number != uint64(version) {
			t.Fatalf("%+v", result)
		}
		expectVersion(t, strconv.Itoa(version), all...)
	}
	traffic.stop()

	app := all[1].as("app")
	for _, want := range []int{last - 1, last - 2} {
		_, err := app.Rollback(t.Context(), api.Request{Name: "stamp"})
		check(t, err)
		expectVersion(t, strconv.Itoa(want), all...)
	}
	_, err := app.Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, "", all...)
	history, err := all[2].as("app").History(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	if latest := history.History[len(history.History)-1]; latest.Action != api.Remove || latest.User != "app" {
		t.Errorf("the latest change is %+v", latest)
	}
	_, err = app.Rollback(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, strconv.Itoa(last-2), all...)
}

func TestKillDuringADeploymentChangesAllServersOrNone(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := startCluster(t, block)
	wasm := module(t, "stamp")
	all[0].as("app").deploy(stamp(1), wasm)
	traffic := startLoad(t, all[:2]...)
	victim := all[2]

	t.Log("a second deployment conflicts, and a killed participant ends the first")
	wait := shadowing(all[0].as("app"), stamp(2), wasm)
	_, err := all[1].as("app").Deploy(t.Context(), stamp(3), wasm)
	expectError(t, err, api.Conflict, "another deployment of stamp")
	victim.Kill()
	expectError(t, wait(), api.Unavailable, "server n3")
	victim.start()
	expectVersion(t, "1", all...)
	awaitMembers(all...)

	t.Log("a killed coordinator leaves no reservation behind")
	wait = shadowing(victim.as("app"), stamp(2), wasm)
	victim.Kill()
	expectError(t, wait(), api.Unknown, "lost the connection to server n3")
	expectVersion(t, "1", all[:2]...)
	deployEventually(all[0].as("app"), stamp(2), wasm)
	victim.start()
	expectVersion(t, "2", all...)

	t.Log("a kill races with the commit")
	for version := 3; version < 3+testsize.Pick(2, 20); version++ {
		awaitMembers(all...)
		app := all[2*(version%2)].as("app")
		kill := sync.OnceFunc(victim.Kill)
		app.Progress = func(status string) {
			if strings.HasPrefix(status, "opening") {
				kill()
			}
		}
		_, err := app.Deploy(t.Context(), stamp(version), padded(wasm, version))
		kill()
		victim.start()
		awaitMembers(all...)
		var running string
		for _, p := range all { // a server applies what is committed before it answers
			history, err := p.as("app").History(t.Context(), api.Request{Name: "stamp"})
			check(t, err)
			running = strings.Trim(string(history.Current.Options["config"]), `{"version:}`)
		}
		if err == nil && running != strconv.Itoa(version) {
			t.Fatalf("version %d was confirmed, and the history has %s", version, running)
		}
		expectVersion(t, running, all...)
	}
	traffic.awaitTraffic()
}

func TestServersLoadDeploymentsBeforeTheyAcceptClients(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	wasm := module(t, "stamp")
	all[0].as("app").deploy(stamp(1), wasm)
	// connectEarly connects as soon as the port is open.
	connectEarly := func(p *process, want string) {
		t.Helper()
		p.Server = server.Launch(t, p.options)
		p.WaitFor("Listening for client connections")
		expectVersion(t, want, p)
	}

	all[2].Kill()
	deployEventually(all[0].as("app"), stamp(2), padded(wasm, 600<<10))
	connectEarly(all[2], "2")

	awaitMembers(all...)
	all[1].Kill()
	check(t, os.RemoveAll(all[1].Path("js")))
	awaitMembers(all[0], all[2]) // without a meta leader, it would start before it has joined
	connectEarly(all[1], "2")

	for _, p := range all {
		p.Kill()
	}
	connectEarly(all[1], "2") // alone, so without a meta leader
}

func TestWipedServerWithoutTheBlockLoadsDeploymentsBeforeItAcceptsClients(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	all[0].as("app").deploy(stamp(1), module(t, "stamp"))
	wiped := all[1]
	wiped.Stop()
	check(t, os.RemoveAll(wiped.Path("js")))
	wiped.options.Config = strings.Replace(wiped.options.Config, block, "", 1)
	wiped.Server = server.Launch(t, wiped.options)
	wiped.WaitFor("Listening for client connections")
	expectVersion(t, "1", wiped)
}

func TestRollbackWorksAfterEveryServerWasReplaced(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	wasm := module(t, "stamp")
	all[0].as("app").deploy(stamp(1), wasm)
	all[0].as("app").deploy(stamp(2), padded(wasm, 1))
	for _, p := range all {
		p.Stop()
		check(t, os.RemoveAll(p.Path("js")))
		p.start()
		p.WaitFor("Fetched the module of an earlier version")
		awaitMembers(all...)
	}
	_, err := all[0].as("app").Rollback(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, "1", all...)
}

func TestOneServersRefusalStopsADeployment(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	app, wasm := all[0].as("app"), module(t, "stamp")
	app.deploy(stamp(1), wasm)
	all[2].Reload(strings.Replace(all[2].options.Config, block, "", 1))
	_, err := app.Deploy(t.Context(), stamp(2), wasm)
	expectError(t, err, api.Forbidden, "server n3", "no deployments block")
	expectVersion(t, "1", all...)
}

func TestFailingVersionIsRolledBackEverywhere(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	app := all[1].as("app")
	events := all[1].as("app").subscribe(api.EventPrefix + ">")
	app.deploy(stamp(1), module(t, "stamp"))
	trapping := api.DeployRequest{Name: "stamp", Kind: api.WASM, Options: options(`"config": null`)}
	app.deploy(trapping, module(t, "hostile"))
	for range 10 {
		if m := app.pass("orders.new", "t"); !strings.Contains(m.Header.Get("Description"), "trap") {
			t.Fatalf("got %v", m.Header)
		}
	}
	for _, want := range []string{
		`"action":"deploy"`, `"user":"app","account":"APP"`, "version 2 failed on 10 of 10 messages on server n2",
	} {
		m, err := events.NextMsg(server.Patience)
		check(t, err)
		if !strings.Contains(string(m.Data), want) || strings.Contains(string(m.Data), "config") {
			t.Errorf("the event on %s lacks %s, or has the config: %s", m.Subject, want, m.Data)
		}
	}
	for _, p := range all {
		p.WaitForAt("WRN", "Automatic rollback")
	}
	expectVersion(t, "1", all...)
}

func TestClusterNeedsJetStreamOnEveryServer(t *testing.T) {
	t.Parallel()
	all := newCluster(t, 3, block)
	all[0].options.Config += jetStream
	all[1].options.Config += jetStream
	start(all...)
	_, err := all[2].as("app").Deploy(t.Context(), stamp(1), module(t, "stamp"))
	expectError(t, err, api.Unavailable, "need JetStream")
	all[0].WaitFor("metadata leader")
	sys := all[0].as("sys")
	poll.Until(t, func() error {
		_, err := sys.Deploy(t.Context(), stamp(1), module(t, "stamp"))
		if err != nil && !strings.Contains(err.Error(), "server n3: it is not a member of the JetStream cluster") {
			return err
		}
		expectError(t, err, api.Unavailable)
		return nil
	})
}

func TestLeafNodeIsSeparate(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	hub := startSingle(t, "store_dir: js\n"+block+fmt.Sprintf("leafnodes { listen: %q }\n", address))
	remote := fmt.Sprintf(`leafnodes { remotes: [ { url: "nats://app:app@%s", account: APP } ] }`+"\n", address)
	leaf := startSingle(t, "store_dir: js\n"+block+remote)
	onHub, onLeaf := hub.as("app"), leaf.as("app")
	_, err := onHub.conn.Subscribe(">", func(m *nats.Msg) { // carries the leaf's requests to the hub
		if m.Subject == "ping" {
			_ = m.Respond(nil)
		}
	})
	check(t, err)
	poll.Until(t, func() error {
		_, err := onLeaf.conn.Request("ping", nil, time.Second)
		return err
	})
	onLeaf.deploy(stamp(1), module(t, "stamp"))
	if found, err := onHub.List(t.Context(), api.Request{}); err != nil || len(found) != 0 {
		t.Errorf("the hub has %v, %v", found, err)
	}
	expectVersion(t, "1", leaf)
	expectVersion(t, "", hub)
}

func TestRollingUpgradeKeepsAndChangesDeployments(t *testing.T) {
	t.Parallel()
	released := os.Getenv("TRELLIS_TEST_RELEASED")
	if released == "" {
		t.Skip("runs with the program of the last release in TRELLIS_TEST_RELEASED")
	}
	all := newCluster(t, 3, jetStream)
	for _, n := range all {
		n.options.Config += block
		n.options.Program = released
	}
	start(all...)
	awaitMembers(all...)
	wasm := module(t, "stamp")
	all[0].as("app").deploy(stamp(1), wasm)
	for i, n := range all {
		n.Stop()
		n.options.Program = ""
		n.start()
		awaitMembers(all...)
		expectVersion(t, fmt.Sprint(i+1), all...)
		all[1].as("app").deploy(stamp(i+2), wasm)
		expectVersion(t, fmt.Sprint(i+2), all...)
	}
}
