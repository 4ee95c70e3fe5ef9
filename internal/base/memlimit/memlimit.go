package memlimit

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
)

// None stands for no limit.
const None = math.MaxInt64

var applied struct {
	sync.Mutex
	limit int64 // the last that Apply has given the runtime; 0 if none
}

// Runtime returns the limit that the user has given the Go runtime, as with GOMEMLIMIT.
func Runtime() int64 {
	applied.Lock()
	defer applied.Unlock()
	return runtimeLocked()
}

func runtimeLocked() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != applied.limit {
		return limit
	}
	return None
}

// Apply makes the garbage collector keep the process below a limit, unless the user has given it one. A tenth is left
// for memory that the runtime does not know of.
func Apply(limit int64) {
	applied.Lock()
	defer applied.Unlock()
	if runtimeLocked() != None {
		return
	}
	if limit != None {
		limit -= limit / 10
	}
	applied.limit = limit
	debug.SetMemoryLimit(limit)
}

// Container returns the lowest limit of the process's control group and of those above it. That includes
// memory.high, past which the kernel throttles the process.
func Container() int64 { return containerIn(os.DirFS("/")) }

func containerIn(root fs.FS) int64 {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have none
	limit := int64(None)
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			limit = min(limit, lowestAbove(root, "sys/fs/cgroup", group, "memory.max"))
			limit = min(limit, lowestAbove(root, "sys/fs/cgroup", group, "memory.high"))
		case strings.Contains(","+controllers+",", ",memory,"):
			limit = min(limit, lowestAbove(root, "sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
		}
	}
	return limit
}

// unlimited is a size from which on the first version of control groups means no limit.
const unlimited = 1 << 60

// lowestAbove reads a file in a group and in all its parents. A container may see its own group as the root.
func lowestAbove(root fs.FS, mount, group, file string) int64 {
	limit := int64(None)
	for group = path.Clean("/" + group); ; group = path.Dir(group) {
		text, _ := fs.ReadFile(root, path.Join(mount, group, file))
		bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err == nil && bytes > 0 && bytes < unlimited {
			limit = min(limit, bytes)
		}
		if group == "/" {
			return limit
		}
	}
}
