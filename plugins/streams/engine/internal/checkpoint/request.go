package checkpoint

import "math"

// RequestChunk makes a chunk due until all messages are covered. The log must not cover the last one yet.
func (l *Log) RequestChunk() { l.uncovered = math.MaxInt / 2 }
