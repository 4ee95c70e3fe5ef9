package servertest

import (
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/server"
)

// Start returns a running server that is shut down when the test ends. It fails the test if the server cannot start.
// Unless o has a Logger, warnings and errors go to the test's output.
func Start(tb testing.TB, o server.Options) *server.Server {
	tb.Helper()
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(tb.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	s, err := server.New(o)
	if err != nil {
		tb.Fatalf("invalid server options: %v", err)
	}
	tb.Cleanup(s.Shutdown)
	if err := s.Start(); err != nil {
		tb.Fatalf("starting the server: %v", err)
	}
	return s
}
