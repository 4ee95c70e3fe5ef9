//go:build integration && unix

package jscluster

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestRollingUpgradePostponesAStreamThatMustAwaitItsConsumers(t *testing.T) {
	t.Parallel()
	released := os.Getenv(releasedVariable)
	if released == "" {
		t.Skipf("runs with the program of the last release in %s", releasedVariable)
	}
	usage, _ := exec.Command(released, "declare", "--help").CombinedOutput() // it may not know the command
	if !strings.Contains(string(usage), "trellis declare status") {
		t.Skip("this release has no declarations")
	}
	all := startProgram(t, 3, released)
	for i, p := range all {
		p.Stop()
		p.options.Program = ""
		p.options.Config += declareBlock + declaredS("retention: interest, consumers: [{ name: c }]") + " } }\n"
		p.start()
		all.awaitHealthy()
		if i == 0 {
			p.WaitFor("a server older than 0.8")
			p.connect("app").refused("STREAM.INFO.S", "", api.ErrStreamNotFound.Code, "")
		}
	}
	app := all[2].connect("app")
	app.publish("S", 1, 3)
	app.awaitMessages("S", 3)
}
