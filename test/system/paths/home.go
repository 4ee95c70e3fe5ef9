package paths

import (
	"context"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// The users. All have the same password.
const (
	owner    = "owner"    // in account A, without restrictions
	limited  = "limited"  // in account A; denied every subject that ends with "closed"
	stranger = "stranger" // in account B, which shares nothing with A
	importer = "importer" // in account C, which imports the subjects of A
	renamer  = "renamer"  // in account D, which imports them with the prefix "renamed"

	password   = "p"
	maxPayload = 4096 // of account A
)

var accountOf = map[string]string{owner: "A", limited: "A", stranger: "B", importer: "C"}

// subjectsOf returns the patterns of all cells' subjects that end with a name.
func subjectsOf(name string) string {
	return fmt.Sprintf(`"p.*.%s", "spBv1//0.*.NBIRTH.%[1]s", "$KV.*.%[1]s", "$O.*.C.%[1]s"`, name)
}

// rejectsRow is the row whose messages a transform rejects, and copies to their cell's subject of copies.
const rejectsRow = "rejects_to out"

// commonConfig returns the accounts, and for each hook a transform of the subjects that end with its name.
func commonConfig(limitedPermissions string) string {
	var transforms []string
	for _, hook := range transform.HookNames() {
		options := map[string]string{
			"deliver": "allow_snapshots: true", "ingest": `except: ["$MQTT.>", "renamed.>"]`,
		}[hook]
		transforms = append(transforms, fmt.Sprintf(
			"{name: on_%s, driver: stamp, on: %[1]s, subjects: [%s], %s}", hook, subjectsOf(hook), options))
	}
	for _, r := range rules {
		transforms = append(transforms, fmt.Sprintf(`{name: reject_%s, driver: rule, on: publish, subjects: "p.%s.*",
			rejects_to: "copy.%[2]s.rejected", rejects_payload: original
			config: {rules: [{reject: "no"}]}}`, r, cellID(rejectsRow, r)))
	}
	transforms = append(transforms, // a message that it changed would pass deliver again
		`{name: check, driver: rule, on: consumer, subjects: "p.>", config: {rules: [{when: "false", drop: true}]}}`)
	return fmt.Sprintf(`
		authorization { timeout: 30 }
		accounts {
			A { jetstream: enabled, limits { max_payload: %d }, users: [
				{user: owner, password: p}, {user: limited, password: p, permissions { %s }}
				{user: stan, password: p, permissions { publish { deny: "p.*.closed" } }}
			], exports: [{stream: "p.>"}, {stream: "copy.>"}] }
			B { jetstream: enabled, users: [{user: stranger, password: p}] }
			C { jetstream: enabled, users: [{user: importer, password: p}]
				imports: [{stream: {account: A, subject: "p.>"}}, {stream: {account: A, subject: "copy.>"}}] }
			D { jetstream: enabled, users: [{user: renamer, password: p}]
				imports: [{stream: {account: A, subject: "p.>"}, prefix: renamed}] }
		}
		transforms: [%s]
	`, maxPayload, limitedPermissions, strings.Join(transforms, "\n"))
}

// stamp appends the name of its hook to each payload, so a receiver sees how often each hook has run.
type stamp struct{}

func (stamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Summary: "stamps payloads", Reads: transform.Payload, Writes: transform.Payload,
		Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver |
			transform.OnExport | transform.OnImport,
	}
}

func (s stamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (stamp) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Replace(transform.Change{}.WithPayload(fmt.Appendf(nil, "%s %v", m.Payload, batch.Hook)))
	}
	return nil
}

func (stamp) Close(context.Context) error { return nil }

func startWithStamp(s *testcluster.Server) {
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, stamp{})
	s.Drivers = &drivers
	s.Start()
}

// place returns the server that a user's client connects to.
type place func(user string) *testcluster.Server

func at(s *testcluster.Server) place { return func(string) *testcluster.Server { return s } }

// homeConfig is commonConfig with a limited user.
func homeConfig() string {
	const permissions = `publish { deny: [%s, "_STAN.pub.*.p.*.closed"] }, subscribe { deny: [%[1]s] }`
	return commonConfig(fmt.Sprintf(permissions, subjectsOf("closed")))
}
