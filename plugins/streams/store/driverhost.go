package store

import (
	"context"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/host"
)

// driverHost is the host.Host of a storage driver. It provides a logger and the time. Announce and the methods of
// host.Speaker are not granted.
type driverHost struct {
	log   *slog.Logger
	clock clock.Clock
}

var _ host.Host = driverHost{}

// Log implements host.Host.
func (s driverHost) Log() *slog.Logger { return s.log }

// Now implements host.Host.
func (s driverHost) Now() time.Time { return s.clock.Now() }

// Announce implements host.Host.
func (driverHost) Announce(host.Change) error { return host.ErrNotGranted }

// Server implements host.Speaker.
func (driverHost) Server() (host.Server, error) { return host.Server{}, host.ErrNotGranted }

// Ask implements host.Speaker.
func (driverHost) Ask(context.Context, host.Request) ([]byte, error) { return nil, host.ErrNotGranted }

// Sign implements host.Speaker.
func (driverHost) Sign([]byte) ([]byte, error) { return nil, host.ErrNotGranted }

// Seal implements host.Speaker.
func (driverHost) Seal([]byte, string) ([]byte, error) { return nil, host.ErrNotGranted }

// Unseal implements host.Speaker.
func (driverHost) Unseal([]byte, string) ([]byte, error) { return nil, host.ErrNotGranted }
