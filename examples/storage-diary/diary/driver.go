package diary

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Driver makes stores that consist of one file.
type Driver struct{}

var (
	file  = option.Text("file").Required().Doc("Path of the file.")
	table = option.NewTable(file)
)

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "diary",
		Summary:      "a file with a line for each batch, and everything in memory",
		Options:      table,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local,
		Limits:       storage.Limits{Batch: 4 << 20, Record: 2 << 20},
	}
}

// inFlight limits the queued batches, in bytes.
const inFlight = 16 << 20

// Open reads the file, or creates it.
func (d Driver) Open(
	ctx context.Context, settings *option.Settings, _ host.Host,
) (storage.Store, storage.Opening, error) {
	w := &writer{path: file.Get(settings)}
	opening, err := w.Reopen(ctx)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	return storage.NewSerial(w, opening, d.Describe().Limits, inFlight), opening, nil
}
