package host

import (
	"errors"
	"log/slog"
	"time"
)

// ErrNotGranted is returned by a call that the configuration does not allow this
// driver. Trying again does not help.
var ErrNotGranted = errors.New("not granted")

// ErrClosed is returned when a driver that is already closed makes a call that affects the broker.
var ErrClosed = errors.New("driver is closed")

// ErrNoAccount is returned by a call that names an account which does not exist.
var ErrNoAccount = errors.New("account missing")

// Host is one open driver's interface to the broker. It is safe for concurrent use. Only Ask blocks on other
// connections.
type Host interface {
	// Log returns the broker's logger, which adds the driver's name to every entry. Never log a secret.
	Log() *slog.Logger

	// Now returns the broker's time. A driver whose results depend on the time must use it, so that tests can control
	// the clock.
	Now() time.Time

	// Announce invalidates the driver's earlier verdicts for the identities that change selects. The broker
	// authenticates their connections again, asynchronously, and closes those that are no longer accepted. A driver can
	// announce changes only for identities that it issued.
	//
	// If the driver resolves accounts and change has no Key, the broker also resolves the account again, or every
	// account in use if change names none, and applies the result. The errors are ErrNotGranted and ErrClosed.
	Announce(change Change) error

	Speaker
}

// Change selects identities that a driver issued. An empty field matches any value, so the zero Change selects all of
// the driver's identities.
type Change struct {
	Account string // the account the identity is bound to
	Key     string // the identity's Key
}
