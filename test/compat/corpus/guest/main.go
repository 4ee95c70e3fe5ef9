package main

import (
	guest "github.com/trellismq/trellis/sdk/guest/go"
	"github.com/trellismq/trellis/test/compat/corpus/script"
)

var _ = guest.Serve(guest.Drivers{Version: "1", Auth: script.Gate{}, Transform: script.Editor{}, Storage: script.Shelf{}})

func main() {}
