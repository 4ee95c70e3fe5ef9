package main

import (
	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm"
)

func main() {
	program.Main(module.Module{Name: "drivers", Drivers: host.Drivers{
		Auth: []auth.Driver{
			jwt.Driver{}, nkey.Driver{}, tlsmap.Driver{}, userpass.Driver{}, token.Driver{}, callout.Driver{},
		},
		Transform: []transform.Driver{mapping.Driver{}},
		Runtimes:  []host.Runtime{process.NewPrograms(), process.NewAddresses(), wasm.Runtime{}},
	}})
}
