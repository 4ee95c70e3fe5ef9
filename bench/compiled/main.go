//go:build ignore

// The trellis program with the transforms of drivers.go.
package main

import (
	"os"

	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/standard"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == "go_mask" {
		plugin.Serve(plugin.Drivers{Transform: driver{"go_mask", mask}})
	}
	drivers := server.BuiltinDrivers()
	drivers.Transform = append(drivers.Transform,
		driver{"go_mask", mask}, driver{"go_validate", validate}, driver{"go_route", route})
	commands.MainWith(standard.With(drivers)...)
}
