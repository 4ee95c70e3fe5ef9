//go:build integration

package deployments

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestDryRunDeploysNothing(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	p := all[0]
	first := []string{
		"--on", "publish", "--subjects", "orders.>", "--config", `{"version": 1}`, "stamp", modulePath("stamp"),
	}
	p.expectOutput("Dry run: nothing was deployed", "app", "deploy", append([]string{"--dry-run"}, first...)...)
	if output, err := p.plugin("app", "history", "stamp"); err == nil {
		t.Fatalf("there is a history:\n%s", output)
	}
	p.expectOutput("version 1", "app", "deploy", first...)
	p.expectOutput("would run on 3 servers", "app", "deploy", "--dry-run", "--shadow", "100ms", "--config",
		`{"version": 2}`, "stamp")
	if output, err := p.plugin("app", "deploy", "--dry-run", "--on", "nowhere", "stamp"); err == nil {
		t.Errorf("an invalid version passes:\n%s", output)
	}
	expectVersion(t, "1", all...)
	p.expectOutput("version 2", "app", "deploy", "--config", `{"version": 2}`, "stamp")
}

func TestDoctorNamesAVersionThatIsNotRolledBack(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	request := api.DeployRequest{
		Name: "m", Kind: api.Script, Options: options(`"on": "publish", "subjects": "orders.m"`),
	}
	app.deploy(request, script(t, `return { json: { ...o, card: "*" } }`))
	app.deploy(request, script(t, `if (o.vip) ctx.kv("prices").get("tea"); return { json: { card: "*" } }`))
	expectOutcome(t, p, "m", `{"vip": true}`, api.Failing, "")
	isNamed := func() bool {
		url := "nats://sys:sys@" + p.options.Listen
		output, _ := server.Command(t, server.Binary(t), "doctor", "--server", url).CombinedOutput()
		return strings.Contains(string(output), "warning: is failing, and is not rolled back")
	}
	if !isNamed() {
		t.Fatal("doctor does not name it")
	}
	p.expectOutput("Rolled", "app", "rollback", "m")
	if isNamed() {
		t.Error("doctor still names it")
	}
}
