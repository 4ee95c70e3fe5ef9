package main

import (
	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/server"
)

// For a program with other drivers, pass another list: leave a driver out to make the program smaller, or add one from
// any module (examples/auth-badge, docs/plugins/auth.md).
func main() { commands.Main(server.BuiltinDrivers()) }
