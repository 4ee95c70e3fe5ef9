//go:build integration

package deployments

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Ann and Bob belong to an account from a template, and Bob may not read its secrets.
const customers = `
deployments { accounts: [APP, OTHER, "c-*"], rollback_window: 0s }
account_templates { customer { match: "c-*" } }
auth: [
  { driver: userpass, accounts: ["c-*"], config { users: [
    { user: ann, password: ann, account: c-1 }
    { user: bob, password: bob, account: c-1, permissions { subscribe { deny: "orders.secret" } } }
  ] } }
  { driver: userpass }
]
`

// expectQuarantine waits until "plugin quarantine" shows a user these messages, each as "SERVER SUBJECT PAYLOAD" and
// with a cause, and prints the given notes.
func (p *process) expectQuarantine(user, name string, want []string, notes ...string) {
	p.t.Helper()
	poll.Until(p.t, func() error {
		output, err := p.plugin(user, "quarantine", name)
		var got []string
		for line := range strings.Lines(output) {
			var q struct {
				Server, Subject, Reason string
				Payload                 []byte
			}
			if json.Unmarshal([]byte(line), &q) == nil && q.Reason != "" {
				got = append(got, fmt.Sprintf("%s %s %.8s", q.Server, q.Subject, q.Payload))
			}
		}
		lacks := func(note string) bool { return !strings.Contains(output, note) }
		if err != nil || !slices.Equal(got, want) || slices.ContainsFunc(notes, lacks) {
			return fmt.Errorf("%s gets %q, want %q and %q: %v\n%.2000s", user, got, want, notes, err, output)
		}
		return nil
	})
}

// failingRule fails on every payload that is not JSON, and does not read headers.
func failingRule(hook, subjects string) api.DeployRequest {
	return api.DeployRequest{Name: "check", Kind: api.Driver, Driver: "rule", Options: options(
		`"on": %q, "subjects": %q, "config": {"rules": [{"when": "json.total < 0", "drop": true}]}`, hook, subjects)}
}

func TestTenantAndAdminSeeTheFailuresOfAllServers(t *testing.T) {
	t.Parallel()
	all := startCluster(t, customers+`transforms: [
		{ name: mask, driver: rule, on: deliver, subjects: orders.masked, config { rules: [{ payload: '"*"' }] } }]`)
	// The module reads only payloads, and traps on "t".
	all[0].as("ann").deploy(with(stamp(1), `"config": null`), module(t, "hostile"))
	all[0].expectQuarantine("ann", "stamp", nil, "No message is quarantined on n1, n2, n3")
	all[1].as("ann").pass("orders.new", "t")
	all[2].as("ann").pass("orders.secret", "t")
	all[2].as("ann").pass("orders.masked", "t")
	poll.Until(t, func() error { return all[0].checkOutput("trap", "ann", "logs", "stamp") })

	const first, secret, masked = "n2 orders.new t", "n3 orders.secret t", "n3 orders.masked t"
	all[0].expectQuarantine("ann", "c-1/stamp", []string{first, secret}, "server n3: 1 withheld", "trap")
	all[0].expectQuarantine("bob", "stamp", []string{first}, "server n3: 2 withheld")
	all[0].expectQuarantine("sys", "c-1/stamp", []string{first, secret, masked})
	poll.Until(t, func() error {
		return all[0].checkOutput("orders.masked", "sys", "quarantine", "--owner", "c-1", "stamp")
	})
	for user, args := range map[string][]string{
		"app": {"c-1/stamp"}, "other": {"--owner", "c-1", "stamp"}, "guest": {"c-1/stamp"}, "ann": {"mask"},
	} {
		output, err := all[0].plugin(user, "quarantine", args...)
		if err == nil || strings.Contains(output, "orders.") {
			t.Errorf("%s gets %v: %v\n%s", user, args, err, output)
		}
	}

	all[2].Kill()
	all[0].expectQuarantine("ann", "stamp", []string{first}, "warning: server n3: ")
	all[0].expectQuarantine("sys", "c-1/stamp", []string{first}, "warning: server n3: ")
}

func TestQuarantineOfATenantHidesWhatMayBeACopyOfAMaskedMessage(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+customers+`transforms: [
		{ name: mask, driver: rule, on: deliver, subjects: cards, config { rules: [{ payload: '"*"' }] } }]`)
	app := p.as("app")
	app.deploy(failingRule("ingest", "copies"), nil)
	js := app.jetStream()
	republish := &jetstream.RePublish{Source: "cards", Destination: "copies"}
	for _, config := range []jetstream.StreamConfig{
		{Name: "COPIES", Subjects: []string{"copies"}},
		{Name: "CARDS", Subjects: []string{"cards"}, RePublish: republish},
	} {
		_, err := js.CreateStream(t.Context(), config)
		check(t, err)
	}
	_, err := js.Publish(t.Context(), "cards", []byte("4111 x"))
	check(t, err)
	p.expectQuarantine("sys", "APP/check", []string{"n1 copies 4111 x"})
	p.expectQuarantine("app", "check", nil, "1 withheld")
}

func TestLargeQuarantineIsCutToItsLatestMessages(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := startCluster(t, customers)
	app := all[1].as("app")
	app.deploy(failingRule("publish", "big"), nil)
	var want []string
	for i := range 3 { // together they exceed max_payload, and any two a tenant's share
		app.pass("big", fmt.Sprintf("large %02d", i)+strings.Repeat("x", 360_000))
		want = append(want, fmt.Sprintf("n2 big large %02d", i))
	}
	all[0].expectQuarantine("sys", "APP/check", want)
	all[0].expectQuarantine("app", "check", want[2:], "server n2: 2 left out")
}
