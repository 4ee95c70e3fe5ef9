package program

import "github.com/trellismq/trellis/server/embedded"

// Options describe an embedded server. They are those of package server, except that Modules is the whole list, and
// Drivers adds to the modules' drivers.
type Options = embedded.Options

// Server is an embedded server, with the methods of the one in package server.
type Server = embedded.Server

// New reads and validates the configuration of an embedded server that has only the given modules. It opens no port and
// no store, and starts no goroutine.
func New(o Options) (*Server, error) { return embedded.New(o) }
