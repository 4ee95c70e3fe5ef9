package main

import (
	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/plugins/console"
	"github.com/trellismq/trellis/plugins/declare"
	"github.com/trellismq/trellis/plugins/deployments"
	"github.com/trellismq/trellis/plugins/httpapi"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/mqtt"
	"github.com/trellismq/trellis/plugins/streaming"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/server"
)

// For a program with other modules or drivers, see `trellis build` and docs/plugins/modules.md.
func main() {
	commands.MainWith(
		streams.Module(),
		jetstream.Module(),
		deployments.Module(),
		migration.Module(),
		declare.Module(),
		streaming.Module(),
		mqtt.Module(),
		console.Module(),
		httpapi.Module(),
		webhooks.Module(),
		module.Module{Name: "drivers", Drivers: server.BuiltinDrivers()},
	)
}
