package config

import (
	"cmp"
	"strconv"

	"github.com/trellismq/trellis/sdk/option"
)

// The values of admin_socket that are not paths.
const (
	adminSocketOn  = "true"
	adminSocketOff = "false"
)

var adminSocketOption = option.Custom("admin_socket", "string or boolean", readAdminSocket).
	Reloaded("Reloaded: admin_socket = %v").
	Doc("Path of a Unix socket for admin commands, besides the daemon's default one; false for neither.")

func readAdminSocket(n *option.Node) string {
	switch variable := n.Value.Variable; {
	case n.Kind() == option.Bool:
		return strconv.FormatBool(n.Value.Bool)
	case variable != nil && variable.Literal:
		return cmp.Or(variable.Text, adminSocketOff)
	case n.Kind() == option.String:
		return cmp.Or(n.Value.Text, adminSocketOff)
	}
	n.Errorf("wrong type for %q: expected a path or a boolean, got %s", n.Key, n.TypeName())
	return ""
}

// AdminSocketOff reports whether the configuration rules out the daemon's default socket too.
func (f *Files) AdminSocketOff() bool { return f.adminSetting == adminSocketOff }

// setAdminSocket derives the path from the option.
func (f *Files) setAdminSocket() {
	if f.adminSetting != adminSocketOn && f.adminSetting != adminSocketOff {
		f.AdminSocket = f.adminSetting
	}
}
