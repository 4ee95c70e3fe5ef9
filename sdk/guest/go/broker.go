//go:build wasip1

package guest

import (
	"context"
	"log/slog"
	"os"
	"time"
	"unsafe"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// broker implements host.Host for a driver in a guest.
type broker struct{}

var (
	_ host.Host             = (*broker)(nil)
	_ host.Services         = (*broker)(nil)
	_ host.PasswordVerifier = (*broker)(nil)
)

// Log returns a logger that writes to the broker's log. The broker adds the timestamp.
func (*broker) Log() *slog.Logger {
	dropTime := func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: dropTime}))
}

// callTime is the time that the broker sent with the current call. The first Now of the call uses and clears it.
var callTime time.Time

// Now returns the broker's time. The first use in a call is almost free; later ones call the broker.
func (*broker) Now() time.Time {
	if now := callTime; !now.IsZero() {
		callTime = time.Time{}
		return now
	}
	return hostTime()
}

// hostTime reads the clock with one host call. time.Now makes two, because it also reads the monotonic clock.
func hostTime() time.Time {
	var now int64
	clock(clockRealtime, 1, unsafe.Pointer(&now))
	return time.Unix(0, now)
}

// clockRealtime is the ID of the WASI clock that returns Unix nanoseconds.
const clockRealtime = 0

// clock reads a WASI clock. It cannot fail in this host.
//
//go:wasmimport wasi_snapshot_preview1 clock_time_get
//go:noescape
func clock(which uint32, precision uint64, now unsafe.Pointer) uint32

// hostCall sends a request frame to the broker, and returns the size of the response, which fetch then copies.
//
//go:wasmimport trellis host
func hostCall(encoded unsafe.Pointer, size uint32) uint32

//go:wasmimport trellis host_fetch
func fetch(into unsafe.Pointer)

func callBroker(a frame.Appeal) (frame.Ruling, error) {
	encoded := frame.AppendAppeal(nil, &a)
	result := make([]byte, hostCall(unsafe.Pointer(unsafe.SliceData(encoded)), uint32(len(encoded))))
	fetch(unsafe.Pointer(unsafe.SliceData(result)))
	var r frame.Ruling
	if err := frame.ReadRuling(result, &r); err != nil {
		return r, err
	}
	return r, r.Failure
}

func (*broker) Announce(change host.Change) error {
	_, err := callBroker(frame.Appeal{Call: frame.Announce, Change: change})
	return err
}

func (*broker) Server() (host.Server, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Server})
	return r.Server, err
}

func (*broker) Ask(_ context.Context, request host.Request) ([]byte, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Ask, Request: request})
	return r.Data, err
}

func (*broker) Sign(data []byte) ([]byte, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Sign, Data: data})
	return r.Data, err
}

func (*broker) Seal(data []byte, recipient string) ([]byte, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Seal, Data: data, Key: recipient})
	return r.Data, err
}

func (*broker) Unseal(data []byte, sender string) ([]byte, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Unseal, Data: data, Key: sender})
	return r.Data, err
}

func (*broker) Lookup(_ context.Context, bucket, key string) ([]byte, bool, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Lookup, Bucket: bucket, Key: key})
	return r.Data, r.Found, err
}

func (*broker) Increment(_ context.Context, key string, delta int64, ttl time.Duration) (int64, error) {
	r, err := callBroker(frame.Appeal{Call: frame.Increment, Key: key, Delta: delta, TTL: ttl})
	return r.Count, err
}

func (*broker) VerifyPassword(_ context.Context, hash, password string) (bool, error) {
	r, err := callBroker(frame.Appeal{Call: frame.VerifyPassword, Key: hash, Data: []byte(password)})
	return r.Found, err
}
