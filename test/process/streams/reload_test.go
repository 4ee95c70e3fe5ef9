//go:build integration

package streams

import (
	"strings"
	"testing"
)

func TestReload(t *testing.T) {
	t.Parallel()
	const on = "jetstream { store_dir: data, max_mem: 1000, max_file: 10000 }\n"
	s, c := start(t, on)
	reloaded := func(t *testing.T, config, want string) {
		t.Helper()
		if line := s.Reload(config); !strings.Contains(line.Text, want) {
			t.Fatalf("%s: %s", config, line.Text)
		}
	}
	const done, refused = "Reloaded server configuration", "Failed to reload server configuration: config reload not supported for "
	t.Run("spec 02 #114 JetStream limits grow and JetStream toggles", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "")
		c.stored("S", "x")
		reloaded(t, strings.Replace(on, "10000", "9000", 1), refused+"decreasing jetstream max memory and store")
		reloaded(t, "jetstream { store_dir: data }", refused+"jetstream max memory and max store")
		reloaded(t, strings.Replace(on, "10000", "20000", 1), done)
		c.create("LARGER", `"max_bytes":15000`)
		reloaded(t, "jetstream: false", done)
		c.nobody("$JS.API.INFO", "")
		c.nobody("S", "x")
		reloaded(t, on, done)
		c.done("STREAM.INFO.S", "").has("state/messages", "1")
		if seq := c.stored("S", "x"); seq != "2" {
			t.Errorf("sequence %s", seq)
		}
	})
	t.Run("accounts", func(t *testing.T) {
		const config = on + `accounts {
  A { jetstream: enabled, users: [{user: a, password: p}] }
  B { users: [{user: b, password: p}] }
}
`
		reloaded(t, config, done)
		a, b := connect(t, s, "a:p"), connect(t, s, "b:p")
		a.create("MINE", "")
		b.refused("INFO", "", 10039, "")
		reloaded(t, strings.ReplaceAll(strings.Replace(config, "B { users", "B { jetstream { max_streams: 1 }, users", 1), "A { jetstream: enabled, users", "A { users"), done)
		a.refused("INFO", "", 10039, "")
		a.nobody("MINE", "x")
		b.done("INFO", "").has("limits/max_streams", "1")
		reloaded(t, config, done)
		a.stored("MINE", "x")
	})
}
