// Command broker is the core of Trellis with the line protocol, and logins by password.
package main

import (
	"example.com/line"

	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
)

func main() {
	drivers := host.Drivers{Auth: []auth.Driver{userpass.Driver{}}}
	program.Main(line.Module(), module.Module{Name: "drivers", Drivers: drivers})
}
