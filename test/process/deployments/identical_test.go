//go:build integration

package deployments

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/server"
)

// plugin runs "trellis plugin" as a user, and returns all its output.
func (p *process) plugin(user, command string, args ...string) (string, error) {
	url := "nats://" + user + ":" + user + "@" + p.options.Listen
	args = append([]string{"plugin", command, "--server", url}, args...)
	output, err := server.Command(p.t, server.Binary(p.t), args...).CombinedOutput()
	return string(output), err
}

// expectOutput requires that a command of "trellis plugin" succeeds, and prints a text.
func (p *process) expectOutput(want, user, command string, args ...string) {
	p.t.Helper()
	check(p.t, p.checkOutput(want, user, command, args...))
}

func (p *process) checkOutput(want, user, command string, args ...string) error {
	output, err := p.plugin(user, command, args...)
	if err != nil || !strings.Contains(output, want) {
		return fmt.Errorf("plugin %s %v: %v; want %q in:\n%s", command, args, err, want, output)
	}
	return nil
}

func TestPipelineThatRunsTwiceCanBeRolledBack(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	app := all[0].as("app")
	events := app.subscribe(api.EventPrefix + "*.stamp")
	deploy := func(p *process, want, config string) {
		t.Helper()
		p.expectOutput(want, "app", "deploy", "--on", "publish", "--subjects", "orders.>", "--config", config,
			"stamp", modulePath("stamp"))
	}
	deploy(all[0], "Deployed APP/stamp version 1", `{"version":1}`)
	deploy(all[0], "Deployed APP/stamp version 2", `{"version":2}`)
	deploy(all[1], "Unchanged: APP/stamp version 2", `{ "version": 2 }`)
	all[0].expectOutput(`"unchanged": true`, "app", "deploy", "--json", "stamp")
	expectVersion(t, "2", all...)
	all[0].expectOutput("Rolled APP/stamp back to version 1", "app", "rollback", "stamp")
	expectVersion(t, "1", all...)
	for _, action := range []api.Action{api.Deploy, api.Deploy, api.Rollback} {
		if m := next(t, events); m.Subject != api.EventSubject(action, "stamp") {
			t.Fatalf("got an event on %s, want %s", m.Subject, action)
		}
	}
	history, err := app.History(t.Context(), api.Request{Name: "stamp"})
	if err != nil || len(history.History) != 3 {
		t.Errorf("the history is %+v, %v", history, err)
	}
}

func TestVersionThatIsDeployedTwiceIsRolledBackAutomatically(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	app.deploy(stamp(1), module(t, "stamp"))
	for range 2 {
		app.deploy(with(stamp(2), `"config": {"mode": "always"}`), module(t, "trapping"))
	}
	expectOutcome(t, p, "stamp", "hello", api.AutoRollback, "version 2 failed")
	expectVersion(t, "1", p)
}

func TestRollingUpgradeKeepsDeploymentsThatTheReleaseHasRepeated(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", jetStream+block)
	p.options.Program = os.Getenv("TRELLIS_TEST_RELEASED")
	if p.options.Program == "" {
		t.Skip("runs with the program of the last release in TRELLIS_TEST_RELEASED")
	}
	p.start()
	for _, version := range []int{1, 2, 2} {
		p.as("app").deploy(stamp(version), module(t, "stamp"))
	}
	p.Stop()
	p.options.Program = ""
	p.start()
	p.expectOutput("Unchanged", "app", "deploy", "stamp", modulePath("stamp"))
	p.expectOutput("back to version 1", "app", "rollback", "stamp")
	expectVersion(t, "1", p)
}
