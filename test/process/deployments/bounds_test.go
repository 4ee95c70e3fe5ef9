//go:build integration && unix

package deployments

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// reloadWith replaces a text of the configuration, and returns what `config reload` prints.
func (p *process) reloadWith(old, next string) (output string, succeeded bool) {
	p.options.Config = strings.Replace(p.options.Config, old, next, 1)
	p.Write("server.conf", p.options.Config)
	reload := exec.Command(server.Binary(p.t), "config", "reload", "--socket", "admin")
	reload.Dir = p.Path(".") // the whole path may be too long for a socket
	out, err := reload.CombinedOutput()
	return string(out), err == nil
}

func TestReloadAndRestartGiveADeploymentTheSameLimits(t *testing.T) {
	t.Parallel()
	bounded := func(limits string) string {
		return "deployments { accounts: APP, rollback_window: 0s, max_limits { timeout: 300s, " + limits + " } }\n"
	}
	const ample, usesMemory = "memory: 64MB", `new Uint8Array(20 << 20).fill(1); return { text: "done" }`
	for name, c := range map[string]struct {
		limits, report string
		opens          bool
	}{
		"calls fail":      {"memory: 16MB", "deployed transform APP/publish: runs with other limits", true},
		"it is not run":   {"memory: 64KB", "deployed transform APP/publish: it cannot run", false},
		"it is unchanged": {"memory: 65MB", "Reloaded", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, "admin_socket: admin\n"+jetStream+bounded(ample))
			p.as("app").deploy(with(scriptOn("publish", "orders.>"), patientLimits), script(t, usesMemory))
			works := func() bool { return string(p.as("app").pass("orders.new", "{}").Data) == "done" }
			change := func(old, next string) (output string, succeeded, working bool) {
				output, succeeded = p.reloadWith(bounded(old), bounded(next))
				working = works()
				p.Stop()
				p.start()
				if restarted := works(); restarted != working {
					t.Fatalf("with %s, it works after a reload: %v, and after a restart: %v", next, working, restarted)
				}
				return output, succeeded, working
			}
			output, succeeded, _ := change(ample, c.limits)
			if succeeded != c.opens || !strings.Contains(output, c.report) {
				t.Errorf("the reload succeeds: %v, and prints\n%s", succeeded, output)
			}
			if output, succeeded, working := change(c.limits, ample); !succeeded || !working {
				t.Errorf("with the old limits, it works: %v\n%s", working, output)
			}
		})
	}
}

func TestReloadKeepsTheStateOfADeploymentWhoseLimitsStay(t *testing.T) {
	t.Parallel()
	bounds := "deployments { accounts: APP, max_limits { timeout: 300s, memory: 32MB } }\n"
	p := startSingle(t, "admin_socket: admin\n"+jetStream+bounds)
	request := with(scriptOn("publish", "orders.>"), `"limits": {"timeout": "5m", "memory": "24MB", "instances": 1}`)
	p.as("app").deploy(request, scriptOf(t, "let n = 0; export default () => ({ text: String(++n) })"))
	p.as("app").pass("orders.new", "")
	if output, succeeded := p.reloadWith("32MB", "28MB"); !succeeded {
		t.Fatal(output)
	}
	if got := p.as("app").pass("orders.new", "").Data; string(got) != "2" {
		t.Errorf("the second message has the number %s", got)
	}
}
