package differential

import (
	"os/exec"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMigrationFromTrellisAccountsForTransforms(t *testing.T) {
	t.Parallel()
	m := newMove(t, server.Binary(t), "deployments { accounts: [SHOP] }\n")
	deploy := func(s *server.Server, hook, subjects, name string) {
		output, err := exec.CommandContext(t.Context(), server.Binary(t), "plugin", "deploy", "-s", s.URL("shop:p"),
			"--on", hook, "--subjects", subjects, "--config", `{"members":["card"]}`,
			name, "examples/guests/redact/redact.wasm").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}
	shop, moved := m.tenants("shop")
	for _, name := range []string{"A", "B", "C", "D"} {
		shop.stream(name, "")
	}
	deploy(m.old, "publish", "a.>", "scrub")
	deploy(m.old, "deliver", "b.>", "mask")
	shop.consumer("C", "reader", `,"metadata":{"trellis.transform":"mask"}`)
	migrate(t, "cutover --yes", m.as("shop"), 1, "nothing was changed",
		`stream "A": it uses the transform "scrub", which the new side lacks`,
		`stream "B": the old side's transform "mask" may change its messages`,
		`stream "C": it uses the transform "mask"`)
	migrate(t, "cutover --yes --exclude A --exclude B --exclude C", m.as("shop"), 0)

	deploy(m.new, "publish", "a.>", "scrub")
	migrate(t, "cutover --yes --ignore mask", m.as("shop"), 0)
	moved.send("a.a", "{}")
}
