//go:build ignore

// The mask of drivers.go as a WASM module.
package main

import guest "github.com/trellismq/trellis/sdk/guest/go"

var _ = guest.Serve(guest.Drivers{Transform: driver{"go_mask", mask}})

func main() {}
