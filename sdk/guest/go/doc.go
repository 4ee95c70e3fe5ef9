// Package guest turns a driver into a WASM guest. The driver's source is the same as when it is compiled into a broker
// or served by a process.
//
//	package main
//
//	var _ = guest.Serve(guest.Drivers{Transform: orders.Tenant{}})
//
//	func main() {}
//
// Build it with the standard Go toolchain:
//
//	GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -o tenant.wasm .
//
// The module has about 8 MB, and a tenant needs a server with 640 MB to replace it with a new version. With
// GOEXPERIMENT=nojsonv2 it has 7 MB, and 512 MB are enough.
//
// The sandbox has no files, network or environment. Unless the configuration grants more, the clock returns the time of
// the call. Random numbers need no grant. Output goes to the broker's log. A guest runs on one thread: a call
// ends when the driver returns, and goroutines that are still running resume during the next call.
//
// On other platforms Serve has no effect, so a guest's package can be vetted and tested like any other.
package guest
