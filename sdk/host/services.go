package host

import (
	"context"
	"errors"
	"time"
)

// ErrNotReady is returned by a look-up while the server has no complete copy of the bucket. An authenticator also gets
// it while the bucket does not exist, or the copy is out of date. The error of a request matches it if the service
// has no responders, or reports that it is unavailable.
var ErrNotReady = errors.New("not ready")

// ErrLimit is returned by a call that would exceed a limit of its service.
var ErrLimit = errors.New("limit exceeded")

// IsOutage reports whether a call of a host service has failed for a reason that passes, and so says nothing about the
// message. If a transform fails with such an error, its publishers learn that a retry can help.
func IsOutage(err error) bool {
	return errors.Is(err, ErrNotReady) || errors.Is(err, ErrClosed) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// Services are the host services of a driver; see [ServicesOf]. They are safe for concurrent use.
//
// Each call acts in the account of the batch that is being transformed, so ctx must be the context of a Transform call
// that has not returned, or derive from it. The same holds for [Speaker.Ask] under the grant "ask". A call without such
// a context, or without its grant, fails with [ErrNotGranted].
//
// An authenticator can use Lookup, with the context of an Authenticate call and a bucket named "ACCOUNT/bucket". When
// the key changes, the connection is authenticated again. If a look-up fails, so does the call, whatever it returns.
// It can also use Increment with that context. Its counters belong to no account.
type Services interface {
	// Lookup returns the value of a key in a key-value bucket, from the server's copy of the bucket. For a transform, a
	// bucket that does not exist has no keys. The value must not be modified. The grant is "kv".
	Lookup(ctx context.Context, bucket, key string) (value []byte, found bool, err error)

	// Increment atomically adds delta to a counter on this server, and returns its new value. A counter starts at 0.
	// It is removed when the ttl of the call that created it has passed; a ttl of 0 keeps it. The grant is "counters".
	Increment(ctx context.Context, key string, delta int64, ttl time.Duration) (int64, error)
}

// ServicesOf returns the services that h offers. If it offers none, every call fails with [ErrNotGranted].
func ServicesOf(h Host) Services {
	if services, ok := h.(Services); ok {
		return services
	}
	return noServices{}
}

type noServices struct{}

func (noServices) Lookup(context.Context, string, string) ([]byte, bool, error) {
	return nil, false, ErrNotGranted
}

func (noServices) Increment(context.Context, string, int64, time.Duration) (int64, error) {
	return 0, ErrNotGranted
}
