// Command tally is a store that takes each batch for a new log, and keeps only its state, in a file that it writes when it is closed.
// With another digit in its mark, it miscounts what it finds.
package main

import (
	"context"
	"fmt"
	"os"

	guest "github.com/trellismq/trellis/sdk/guest/go"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

var _ = guest.Serve(guest.Drivers{Storage: driver{}})

var mark = "miscounts by 0"

func main() {}

type driver struct{}

func (driver) Describe() storage.Description {
	return storage.Description{Name: "tally", Options: option.NewTable(), Capabilities: storage.Persistent, Limits: storage.Limits{Batch: 4 << 20, Record: 2 << 20}}
}

func (d driver) Open(context.Context, *option.Settings, host.Host) (storage.Store, storage.Opening, error) {
	t := new(tally)
	if text, err := os.ReadFile("state"); err == nil {
		fmt.Sscan(string(text), &t.state.Epoch, &t.state.Number, &t.state.Logs)
	}
	opening := storage.Opening{Epoch: t.state.Epoch + 1, Previous: t.state}
	opening.Previous.Logs += uint64(mark[len(mark)-1] - '0')
	return storage.NewSerial(t, opening, d.Describe().Limits, 16<<20), opening, nil
}

type tally struct {
	storage.Applier // nothing else is asked
	state           storage.State
}

func (t *tally) Apply(_ context.Context, batches []*storage.Batch) (int, error) {
	for _, b := range batches {
		t.state = storage.State{Epoch: b.Epoch, Number: b.Number, Logs: t.state.Logs + 1}
	}
	return len(batches), nil
}

func (*tally) Sync(context.Context) error { return nil }

func (t *tally) Close(context.Context) (storage.State, error) {
	return t.state, os.WriteFile("state", fmt.Append(nil, t.state.Epoch, t.state.Number, t.state.Logs), 0o600)
}
