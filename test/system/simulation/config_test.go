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
jetstream { store_dir: "DIR/state", max_mem: 1GB, max_file: 1GB, lost_volume: LOST SITE }
accounts {
  APP { jetstream: enabled, users: [{user: app, password: app}] }
  SYS { users: [{user: admin, password: admin}] }
}
system_account: SYS
`

// fileStore has small files, so that a short run rotates and compacts them.
func fileStore(name string) string {
	return `{ driver: file, dir: "DIR/` + name + `", journal_size: 256KB, segment_size: 32KB, reserve: 64KB }`
}

// storageConfig returns the base of the configuration, and the stores.
func (w *world) storageConfig() string {
	if w.limits != nil {
		return w.limits.config()
	}
	other := fileStore(otherStore)
	if w.tiered() {
		other = tieredStore(other)
	}
	return baseConfig + fmt.Sprintf("storage { default: main, main %s, other %s }", fileStore(mainStore), other)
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
	for _, f := range features {
		if f.config != nil && w.uses(f.name) {
			lines = append(lines, f.config(w))
		}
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
