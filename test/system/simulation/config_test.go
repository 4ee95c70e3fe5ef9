//go:build simulation

package simulation

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// The stores of every server. The second is tiered in some seeds.
const (
	mainStore  = "main"
	otherStore = "other"
)

const baseConfig = `
server_name: NAME
listen: "NAME:4222"
http: "NAME:8222"
logtime: false
jetstream { store_dir: "DIR/state", max_mem: 1GB, max_file: 1GB, lost_volume: LOST SITE <jetstream> }
accounts {
  APP { jetstream: enabled, users: [{user: app, password: app} <users>] <app> }
  SYS { users: [{user: admin, password: admin}] } <accounts>
}
system_account: SYS
transforms: [<transforms>]
modules { <modules> }
`

// fileStore has small files, so that a short run rotates and compacts them.
func fileStore(name string) string {
	return `{ driver: file, dir: "DIR/` + name + `", journal_size: 256KB, segment_size: 32KB, reserve: 64KB }`
}

// configuration has what the features of a seed add to baseConfig, by block.
type configuration struct {
	top        []string
	jetStream  []string
	stores     []string
	app        []string // the options of the account APP
	users      []string // of APP
	accounts   []string
	transforms []string
	modules    []string
}

// configuration collects the additions of the seed's features.
func (w *world) configuration() *configuration {
	c := new(configuration)
	for _, f := range features {
		if f.config != nil && w.uses(f.name) {
			f.config(w, c)
		}
	}
	return c
}

func onLines(entries []string) string { return "\n" + strings.Join(entries, "\n") + "\n" }

// storageConfig returns the base of the configuration, and the stores.
func (w *world) storageConfig() string {
	if w.limits != nil {
		return w.limits.config()
	}
	other := fileStore(otherStore)
	if w.tiered() {
		other = tieredStore(other)
	}
	stores := fmt.Sprintf("storage { default: main, main %s, other %s <stores> }", fileStore(mainStore), other)
	return w.configuration().fill(baseConfig + stores)
}

// fill puts the additions in their places.
func (c *configuration) fill(base string) string {
	return strings.NewReplacer(
		"<jetstream>", onLines(c.jetStream), "<stores>", onLines(c.stores), "<app>", onLines(c.app),
		"<users>", onLines(c.users), "<accounts>", onLines(c.accounts), "<transforms>", onLines(c.transforms),
		"<modules>", onLines(c.modules),
	).Replace(base) + onLines(c.top)
}

// writeConfig writes the server's configuration with some further lines, and returns its path.
func (s *server) writeConfig(lines ...string) string {
	w := s.w
	lines = append(lines, w.storageConfig())
	cluster, siteOptions := "c", ""
	if w.site != nil {
		cluster = w.site.name
		siteOptions = w.jetStreamOptions()
		lines = append(lines, w.site.config())
	}
	if w.clustered() {
		var routes []string
		for _, peer := range w.servers {
			routes = append(routes, fmt.Sprintf(`"nats://%s:6222"`, peer))
		}
		lines = append(lines,
			fmt.Sprintf(`cluster { name: %s, listen: "NAME:6222", routes: [%s] }`, cluster, strings.Join(routes, ", ")))
	}
	lostVolume := "wait"
	if w.disposable.Load() {
		lostVolume = "resume"
	}
	values := strings.NewReplacer("NAME", s.name, "DIR", s.dir, "LOST", lostVolume, " SITE", siteOptions)
	text := values.Replace(strings.Join(lines, "\n"))
	must(fsync.WriteFile(s.dir+".conf", []byte(text), 0o600))
	return s.dir + ".conf"
}
