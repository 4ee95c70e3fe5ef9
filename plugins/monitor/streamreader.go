package monitor

import (
	"net/http"
	"sync"
	"time"
)

const (
	// streamStatsTimeout bounds the wait for streams and consumers, so that a scrape still shows a stalled store.
	streamStatsTimeout = 5 * time.Second
	// A snapshot is reused for snapshotFactor times as long as it took to make, within these bounds.
	minSnapshotAge, maxSnapshotAge = time.Second, 30 * time.Second
	snapshotFactor                 = 20
)

// streamReader calls Source.StreamStats with a time limit. At most one call is outstanding, however many time out.
type streamReader struct {
	source  *Source
	reading chan struct{} // holds a token during a call
}

func newStreamReader(s *Source) streamReader { return streamReader{s, make(chan struct{}, 1)} }

// read returns false if the streams do not answer in time.
func (r streamReader) read() ([]StreamStats, bool) {
	if r.source.StreamStats == nil {
		return nil, true
	}
	timeout := time.After(streamStatsTimeout)
	select {
	case r.reading <- struct{}{}:
	case <-timeout:
		return nil, false
	}
	result := make(chan []StreamStats, 1)
	go func() {
		result <- r.source.StreamStats()
		<-r.reading
	}()
	select {
	case streams := <-result:
		return streams, true
	case <-timeout:
		return nil, false
	}
}

var errStreamsStalled = &StatusError{
	Status: http.StatusServiceUnavailable,
	Text:   "the streams did not respond within " + streamStatsTimeout.String() + "; a store may be stalled",
}

// streamSnapshot holds the rows of /streamz and /consumerz, ordered by account and name. They never change.
type streamSnapshot struct {
	envelope
	streams   rowTable[streamRow, *streamRow]
	consumers rowTable[consumerRow, *consumerRow]
	err       error
}

// streamCache shares one snapshot among all requests, so that its cost does not grow with the number of readers.
type streamCache struct {
	reader streamReader

	mu       sync.Mutex
	snapshot *streamSnapshot // guarded by mu; nil once it has expired
}

// get returns the current snapshot, or makes one with the envelope e.
func (c *streamCache) get(e envelope) *streamSnapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.snapshot != nil {
		return c.snapshot
	}
	start, snapshot := time.Now(), &streamSnapshot{envelope: e}
	lifetime := minSnapshotAge
	if streams, ok := c.reader.read(); ok {
		snapshot.streams.rows = streamRows(streams)
		snapshot.consumers.rows = consumerRows(streams)
		lifetime = min(max(snapshotFactor*time.Since(start), minSnapshotAge), maxSnapshotAge)
	} else {
		snapshot.err = errStreamsStalled
	}
	c.snapshot = snapshot
	time.AfterFunc(lifetime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.snapshot = nil
	})
	return snapshot
}
