package configuration

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// checkOwnFiles reports the files of the server itself that a start could not create. Its warnings are about folders
// that may exist by then.
func checkOwnFiles(o *config.Options, report *option.Report) {
	for _, own := range []struct{ option, path string }{
		{"log_file", o.Logging.File}, {"pid_file", o.Files.PID}, {"admin_socket", o.Files.AdminSocket},
	} {
		if own.path == "" {
			continue
		}
		pos, dir := o.Pos(own.option), filepath.Dir(own.path)
		file, fileErr := os.Stat(own.path)
		folder, folderErr := os.Stat(dir)
		switch {
		case fileErr == nil && file.IsDir():
			report.Errorf(pos, "%s: %q is a folder; name a file in it", own.option, own.path)
		case folderErr == nil && folder.IsDir(), os.IsPermission(folderErr): // the server may be another user
		case folderErr != nil && isCreatedForService(dir):
			report.Warnf(pos, "%s: the folder %q does not exist now; the start fails unless its service creates it",
				own.option, dir)
		case folderErr != nil && own.option != "log_file" && isStoreDir(o, dir):
			report.Warnf(pos, "%s: the folder %q does not exist yet; create it if the start fails", own.option, dir)
		default:
			report.Errorf(pos, "%s: there is no folder %q; create it, or correct the path", own.option, dir)
		}
	}
	if err := node.CheckSocketPath(o.Files.AdminSocket); err != nil {
		report.Errorf(o.Pos("admin_socket"), "admin_socket: %v", err)
	}
}

// isCreatedForService reports whether systemd may create a folder at the start of a service, as it does with
// RuntimeDirectory and LogsDirectory.
func isCreatedForService(dir string) bool {
	parent := filepath.ToSlash(filepath.Dir(dir))
	return parent == "/run" || parent == "/var/run" || parent == "/var/log"
}

// isStoreDir reports whether a folder is store_dir, or is above it. The start creates those.
func isStoreDir(o *config.Options, dir string) bool {
	storeDir := o.StoreDir
	if o.JetStream != nil {
		storeDir = cmp.Or(o.JetStream.StoreDir, storeDir)
	}
	relative, err := filepath.Rel(dir, storeDir)
	return storeDir != "" && err == nil && filepath.IsLocal(relative)
}

// listener is an address on which the server listens.
type listener struct {
	option, block string // the option that has the port, and the top-level one that has the position
	host          string
	port          int64
}

func listenersOf(o *config.Options) []listener {
	client, monitoring := o.Client.Host, cmp.Or(o.Monitoring.Host, o.Client.Host)
	all := []listener{
		{"the client port", "port", client, o.Client.Port},
		{"the monitoring port", "http_port", monitoring, cmp.Or(o.Monitoring.Port, o.Monitoring.TLSPort)},
	}
	add := func(block, host string, port int64) { all = append(all, listener{block, block, host, port}) }
	if c := o.Cluster; c != nil {
		add("cluster", c.Host, c.Port)
	}
	if g := o.Gateway; g != nil {
		add("gateway", g.Host, g.Port)
	}
	if l := o.LeafNodes; l != nil {
		add("leafnodes", l.Host, l.Port)
	}
	if w := o.WebSocket; w != nil {
		add("websocket", w.Host, w.Port)
	}
	if m := o.MQTT; m != nil {
		add("mqtt", m.Host, m.Port)
	}
	if c := o.Console; c != nil {
		add("console", c.Listen.Host, c.Listen.Port)
	}
	return all
}

// checkListeners reports two listeners that need the same port.
func checkListeners(o *config.Options, report *option.Report) {
	all := listenersOf(o)
	for i, later := range all {
		for _, earlier := range all[:i] {
			if later.port > 0 && later.port == earlier.port && overlap(later.host, earlier.host) {
				text := fmt.Sprintf("%s and %s both use port %d", earlier.option, later.option, later.port)
				report.Errorf(o.Pos(later.block), "%s; give each a port of its own", text)
			}
		}
	}
}

// overlap reports whether two hosts are known to share an address. An empty one is every address.
func overlap(a, b string) bool {
	isAny := func(host string) bool {
		address, err := netip.ParseAddr(strings.Trim(host, "[]"))
		return host == "" || err == nil && address.IsUnspecified()
	}
	return strings.EqualFold(a, b) || isAny(a) || isAny(b)
}
