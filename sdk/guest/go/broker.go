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

// broker is the host of a driver in a guest.
type broker struct{}

var _ host.Host = (*broker)(nil)

// Log writes what the broker puts into its log. The time is added there.
func (*broker) Log() *slog.Logger {
	return slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// told is the time that came with the call, until the driver wants to know it: from then on the broker is asked.
var told time.Time

// Now is the broker's time. The first time that it is wanted in a call it costs next to nothing.
func (*broker) Now() time.Time {
	if now := told; !now.IsZero() {
		told = time.Time{}
		return now
	}
	return askTime()
}

// askTime asks the broker once. time.Now of a guest asks twice, because it also reads a clock that only goes forward.
func askTime() time.Time {
	var now int64
	clock(timeOfDay, 1, unsafe.Pointer(&now))
	return time.Unix(0, now)
}

// timeOfDay is the clock that tells nanoseconds since 1970.
const timeOfDay = 0

// clock reads a clock of WASI. It always succeeds here.
//
//go:wasmimport wasi_snapshot_preview1 clock_time_get
//go:noescape
func clock(which uint32, precision uint64, now unsafe.Pointer) uint32

// appeal asks the broker; question and size are those of a frame, and the result is the length of the answer.
//
//go:wasmimport trellis host
func appeal(question unsafe.Pointer, size uint32) uint32

//go:wasmimport trellis host_fetch
func fetch(into unsafe.Pointer)

func ask(a frame.Appeal) (frame.Ruling, error) {
	question := frame.AppendAppeal(nil, &a)
	answer := make([]byte, appeal(unsafe.Pointer(unsafe.SliceData(question)), uint32(len(question))))
	fetch(unsafe.Pointer(unsafe.SliceData(answer)))
	var r frame.Ruling
	if err := frame.ReadRuling(answer, &r); err != nil {
		return r, err
	}
	return r, r.Failure
}

func (*broker) Announce(change host.Change) error {
	_, err := ask(frame.Appeal{Call: frame.Announce, Change: change})
	return err
}

func (*broker) Server() (host.Server, error) {
	r, err := ask(frame.Appeal{Call: frame.Server})
	return r.Server, err
}

func (*broker) Ask(_ context.Context, request host.Request) ([]byte, error) {
	r, err := ask(frame.Appeal{Call: frame.Ask, Request: request})
	return r.Data, err
}

func (*broker) Sign(data []byte) ([]byte, error) {
	r, err := ask(frame.Appeal{Call: frame.Sign, Data: data})
	return r.Data, err
}

func (*broker) Seal(data []byte, recipient string) ([]byte, error) {
	r, err := ask(frame.Appeal{Call: frame.Seal, Data: data, Key: recipient})
	return r.Data, err
}

func (*broker) Unseal(data []byte, sender string) ([]byte, error) {
	r, err := ask(frame.Appeal{Call: frame.Unseal, Data: data, Key: sender})
	return r.Data, err
}
