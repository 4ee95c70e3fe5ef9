package main

import (
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/wasm"
)

func main() {
	runtimes := host.Drivers{Runtimes: []host.Runtime{process.NewPrograms(), wasm.Runtime{}}}
	program.Main(streams.Module(), jetstream.Module(), module.Module{Name: "runtimes", Drivers: runtimes})
}
