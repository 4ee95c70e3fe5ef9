package file

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// The values of the options sync and compression.
const (
	syncAlways   = "always"
	syncInterval = "interval"

	compressionNone = "none"
	compressionS2   = "s2"
)

var (
	dirOption = option.Text("dir").Required().
			Doc("Directory of the store; created if it is missing.")
	syncOption = option.Text("sync").Default(syncAlways).
			Doc("always: what is acknowledged survives a loss of power. " +
			"interval: it survives the end of the process; the last interval may be lost with the power.").
		Check(either("sync", syncAlways, syncInterval))
	intervalOption = option.Duration("sync_interval").Default(time.Second).
			Doc("Time between syncs; with sync: interval only.").
			Check(func(n *option.Node, d time.Duration) {
			if d < time.Millisecond {
				n.Errorf("sync_interval is %v, but must be 1ms at least", d)
			}
		})
	journalOption = option.Size("journal_size").Default(128 << 20).
			Doc("Largest size of a journal file; there are up to four.").
			Check(within("journal_size", 64<<10, 4<<30))
	segmentOption = option.Size("segment_size").Default(64 << 20).
			Doc("Largest size of a segment file.").
			Check(within("segment_size", 16<<10, 1<<30))
	reserveOption = option.Size("reserve").Default(1 << 30).
			Doc("Most bytes of spare segment files, which are kept for reuse while writing is heavy.").
			Check(within("reserve", 0, 1<<50))
	compressionOption = option.Text("compression").Default(compressionNone).
				Doc("s2: complete segments of all logs are compressed. " +
			"none: only those of logs that ask for it, as streams with compression do.").
		Check(either("compression", compressionNone, compressionS2))
	bufferOption = option.Size("buffer").Default(64 << 20).
			Doc("Bytes of batches in memory that wait for the disk; above it a publisher has to wait.").
			Check(within("buffer", 64<<10, 4<<30))
	openOption = option.Number("max_open_files").Default(1024).Unit("files").
			Doc("Most idle segment files that stay open.").
			Check(within("max_open_files", 1, 1<<20))

	table = option.NewTable(dirOption, syncOption, intervalOption, journalOption, segmentOption, reserveOption,
		compressionOption, bufferOption, openOption).Preflight(preflight)
)

func either(name, one, other string) func(*option.Node, string) {
	return func(n *option.Node, v string) {
		if v != one && v != other {
			n.Errorf("%s is %q, but must be %q or %q", name, v, one, other)
		}
	}
}

func within(name string, least, most int64) func(*option.Node, int64) {
	return func(n *option.Node, v int64) {
		if v < least || v > most {
			n.Errorf("%s is %d, but must be from %d to %d", name, v, least, most)
		}
	}
}

// config holds the settings of one store.
type config struct {
	always   bool
	compress bool
	interval time.Duration
	journal  int64
	segment  int64
	reserve  int64
	buffer   int
	maxOpen  int
}

// minScaledSize is the smallest size, in bytes, to which a small file system lowers a default.
const minScaledSize = 64 << 10

// configure reads the settings for a file system of capacity bytes, 0 if unknown. Default sizes are limited to a
// fraction of it, because the journal and the spare files alone would otherwise fill it.
func configure(settings *option.Settings, capacity int64) config {
	scaled := func(name string, part int64) int64 {
		if capacity == 0 || settings.Has(name) {
			return settings.Int(name)
		}
		return min(settings.Int(name), max(capacity/part/minScaledSize, 1)*minScaledSize)
	}
	return config{
		always:   syncOption.Get(settings) == syncAlways,
		compress: compressionOption.Get(settings) == compressionS2,
		interval: intervalOption.Get(settings),
		journal:  scaled("journal_size", 64),
		segment:  scaled("segment_size", 64),
		reserve:  scaled("reserve", 16),
		buffer:   int(bufferOption.Get(settings)),
		maxOpen:  int(openOption.Get(settings)),
	}
}
