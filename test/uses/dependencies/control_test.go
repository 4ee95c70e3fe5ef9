//go:build unix

package dependencies

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// These tests start, reload and stop a server while a plugin is not as it should be.

// inEachOutage runs a test with a plugin in each runtime, and each way of failing.
func inEachOutage(t *testing.T, c contract, test func(t *testing.T, d *dependency, fail func())) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for runtime, start := range map[string]func(*testing.T) *dependency{"process": c.asProcess, "remote": c.asRemote} {
		for outage, fail := range map[string]func(outages){"dead": outages.Refuse, "silent": outages.Drop} {
			t.Run(runtime+"/"+outage, func(t *testing.T) {
				t.Parallel()
				d := start(t)
				test(t, d, func() { fail(d.outages) })
			})
		}
	}
}

func TestReloadRemovesAUserWhileThePluginThatServesItIsDown(t *testing.T) {
	as := func(user string) nats.Option { return nats.UserInfo(user, "secret") }
	serving := contract{name: "auth", use: func(place func(*broker) string) *dependency {
		return &dependency{
			config: func(b *broker) string {
				return fmt.Sprintf(`auth: [{ %s, serves: userpass, grace: "1h" }]
					authorization { users: [{ user: stays, password: secret }
						{ user: leaves, password: secret }, { user: changes, password: secret }] }`, place(b))
			},
			work: func(b *broker) error { return b.logIn(as("stays")) },
		}
	}}
	inEachOutage(t, serving, func(t *testing.T, d *dependency, fail func()) {
		d.finding = "auth:userpass"
		c := startCluster(t, d, 1)
		b := c.brokers[0]
		stays, leaves, changes := b.connect(as("stays")), b.connect(as("leaves")), b.connect(as("changes"))
		fail()
		before := d.config
		edit := strings.NewReplacer("user: leaves", "user: joins",
			"changes, password: secret", "changes, password: new")
		d.config = func(b *broker) string { return edit.Replace(before(b)) }
		c.reloads()
		c.closes(leaves)
		c.closes(changes)
		c.reportsOutage()
		d.Restore()
		c.recovers()
		c.eventually(func() error { return b.refuses("the removed user", as("leaves")) })
		c.eventually(func() error { return b.refuses("the old password", as("changes")) })
		c.eventually(func() error { return b.logIn(as("joins")) })
		must(t, stays.Flush())
	})
}

func TestReloadDoesNotWaitForAProcessThatHangsAtItsStart(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	d := transformPlugin.asProcess(t)
	c := newCluster(t, d, 1)
	c.brokers[0].timeout = time.Hour
	c.start()
	d.Drop()
	c.reloads()
}

func TestStopDoesNotWaitForAStoreThatIsDown(t *testing.T) {
	inEachOutage(t, storePlugin, func(t *testing.T, d *dependency, fail func()) {
		c := startCluster(t, d, 1)
		b := c.brokers[0]
		fail()
		if d.work(b) == nil {
			t.Fatal("a message was acknowledged without the store")
		}
		b.Signal(syscall.SIGTERM)
		b.stopsInTime()
		d.Restore()
		c.restart()
	})
}

func TestProgramsOwnManifestCountsOverAStaleFile(t *testing.T) {
	t.Parallel()
	d := transformPlugin.asProcess(t)
	manifest, err := exec.Command(d.program, pluginArgument, "transform", t.TempDir(), "manifest").Output()
	must(t, err)
	must(t, os.WriteFile(d.program+".manifest.json", manifest, 0o600))
	c := startCluster(t, d, 1)
	b := c.brokers[0]
	d.upgrade()
	c.eventually(func() error { return d.verifyUpgraded(b) })

	b.Signal(syscall.SIGTERM)
	b.Wait()
	b.start()
	c.eventually(func() error { return d.verifyUpgraded(b) })
	b.WaitFor("The manifest file differs")
}

func TestRemotePluginWhoseOwnFileIsLateIsNoWrongFile(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	address, schema := "unix:"+filepath.Join(dir, "s"), filepath.Join(dir, "absent.json")
	listen(t, []string{server.Binary(t), "plugin", "serve", "transform/schema"}, address)
	s := server.Launch(t, server.Options{
		Config: fmt.Sprintf(`transforms: [{ name: v, on: publish, subjects: in, address: %q, config { file: %q } }]`,
			address, schema),
		Env: []string{"TRELLIS_INVALID_CONFIG_EXIT=78"},
	})
	if code := s.Wait(); code != 1 || !strings.Contains(s.Stderr(), "absent.json") {
		t.Errorf("exit code %d:\n%s", code, s.Stderr())
	}
}
