package main

import (
	"fmt"
	"strings"
)

const (
	// maxBytesAhead bounds the payloads that wait for their acknowledgement, or that a receiver has asked for.
	maxBytesAhead = 8 << 20
	// largeStreamBytes is the size of a stream of large messages that is read over and over.
	largeStreamBytes = 256 << 20
)

// largeScenarios publish and consume messages of some sizes, with syncs on neither server.
func largeScenarios(prefix string, sizes ...int) (all []scenario) {
	for _, size := range sizes {
		publishing := storing{clients: 1, size: size}
		all = append(all,
			scenario{
				name:   prefix + strings.TrimPrefix(publishing.name(), "stream: ") + interval.name,
				counts: stored, streams: interval, start: publishing.in(interval),
			},
			scenario{
				name:   fmt.Sprintf("%sconsume %d KiB%s", prefix, size>>10, interval.name),
				counts: delivered, streams: interval, start: replaying(ongoing, size, largeStreamBytes/size),
			})
	}
	return all
}

// messagesAhead returns how many messages of a size may be under way, if most small ones may.
func messagesAhead(size, most int) int {
	const largestSmall = 4 << 10
	if size <= largestSmall {
		return most
	}
	return min(most, maxBytesAhead/size)
}
