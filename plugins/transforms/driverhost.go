package transforms

import (
	"log/slog"
	"time"

	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/host"
)

// driverHost is the host.Host of a transformer. It provides a logger, the time, Announce and the granted host services.
// Of host.Speaker, only Ask can be granted.
type driverHost struct {
	*hostservice.Services
	owner *Transforms
	log   *slog.Logger
	// shadow is set for the transformer of a shadow run, which must have no effect outside itself.
	shadow bool
	tenant string // empty for a transform of the operator
}

var _ host.Host = (*driverHost)(nil)

// Log implements host.Host.
func (h *driverHost) Log() *slog.Logger { return h.log }

// Now implements host.Host.
func (h *driverHost) Now() time.Time { return h.owner.now() }

// Announce invalidates all results that the broker has cached by subject, whatever the change selects.
func (h *driverHost) Announce(host.Change) error {
	if h.shadow {
		return nil
	}
	return h.owner.invalidate()
}

// Shadow reports whether the transformer belongs to a shadow run.
func (h *driverHost) Shadow() bool { return h.shadow }

// Server implements host.Speaker.
func (*driverHost) Server() (host.Server, error) { return host.Server{}, host.ErrNotGranted }

// Sign implements host.Speaker.
func (*driverHost) Sign([]byte) ([]byte, error) { return nil, host.ErrNotGranted }

// Seal implements host.Speaker.
func (*driverHost) Seal([]byte, string) ([]byte, error) { return nil, host.ErrNotGranted }

// Unseal implements host.Speaker.
func (*driverHost) Unseal([]byte, string) ([]byte, error) { return nil, host.ErrNotGranted }
