package server

// Variant, if TestMain sets it, changes the servers of all tests; see package test/kit/distant.
var Variant interface {
	// Configure returns the configuration for a server with a working directory.
	Configure(config, dir string) string
	// Forbids reports whether a line fails the test, in the log of a server whose configuration it has changed.
	Forbids(Line) bool
}

func (s *Server) writeConfig(config string) {
	s.tb.Helper()
	written := config
	if Variant != nil {
		written = Variant.Configure(config, s.dir)
	}
	s.varied = written != config
	s.Write(s.file, written)
}
