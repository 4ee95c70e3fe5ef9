package streamhost

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/internal/base/memlimit"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// Capacity returns how many bytes JetStream may keep in memory and in files. Either is config.Unset for no limit.
func Capacity(o *config.Options) (memory, file int64) {
	memory, file = o.JetStream.MaxMemory, o.JetStream.MaxFile
	if memory == config.Unset {
		available := min(machine.Memory(), memlimit.Runtime())
		if size := configured.ServerMemory(o); size > 0 {
			available = size
		}
		memory = defaultLimit(available)
	}
	if file == config.Unset {
		file = defaultFileLimit(machine.FreeSpace(store.Directory(o)))
	}
	return memory, file
}

// fullDiskBytes is the free space below which a disk counts as full.
const fullDiskBytes = 8 << 20

// defaultFileLimit returns no limit on a full disk, where one would go on refusing messages after space has been freed.
// The stores' reserves still apply.
func defaultFileLimit(free int64) int64 {
	if free < fullDiskBytes {
		return config.Unset
	}
	return defaultLimit(free)
}

// defaultLimit returns three quarters of the available bytes, or no limit if they are unknown.
func defaultLimit(bytes int64) int64 {
	if bytes <= 0 {
		return config.Unset
	}
	return bytes / 4 * 3
}
