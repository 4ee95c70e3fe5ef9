package ratelimit

import (
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"time"
)

const (
	reportInterval = 100 * time.Millisecond
	// heartbeatInterval is the time after which a server sends a report even if it is empty.
	heartbeatInterval = time.Second
	// peerTimeout is the time after which a silent server is no longer counted.
	peerTimeout = 3 * heartbeatInterval
	// window is the time over which the limit holds for a cluster, within half of it.
	window = 10 * time.Second
	// overshoot is the multiple of a window's allowance that all servers together may admit before they have heard
	// from each other.
	overshoot = 1.2
)

// clusterHost is a host that connects the instances of a transform on the servers of a cluster.
type clusterHost interface {
	// JoinCluster passes to receive what other servers send on a topic, until the driver is closed. send takes at most
	// maxSize bytes, and may lose them. It is nil on a server that is not in a cluster.
	JoinCluster(topic string, receive func(server string, data []byte)) (send func([]byte), maxSize int)
}

// cluster is the state of a limiter's exchange with other servers.
type cluster struct {
	send    func([]byte)
	maxSize int
	stop    chan struct{}
	stopped chan struct{}

	// The limiter's lock guards these.
	peers      map[string]time.Duration // when each server was last heard
	unreported []*bucket
	// share limits what this server admits of one key at once, and in each second. It matters only if the burst is
	// much larger than the rate.
	share float64
}

func (l *limiter) joinCluster() {
	h, ok := l.host.(clusterHost)
	if !ok {
		return
	}
	l.mu.Lock() // a report can arrive at once
	defer l.mu.Unlock()
	// During a change of the settings, servers must not take reports in another unit or about other keys.
	send, maxSize := h.JoinCluster(l.per+" "+l.unit, l.deduct)
	if send == nil {
		return
	}
	l.cluster = &cluster{
		send: send, maxSize: maxSize, stop: make(chan struct{}), stopped: make(chan struct{}),
		peers: make(map[string]time.Duration), share: math.MaxFloat32,
	}
	go l.report()
}

func (c *cluster) leave() {
	close(c.stop)
	<-c.stopped
}

func (l *limiter) noteAdmitted(b *bucket, cost int64) {
	c := l.cluster
	if len(c.peers) > 0 {
		b.recent += float64(cost)
	}
	if b.unreported == 0 {
		if int64(len(c.unreported)) >= l.maxKeys {
			return
		}
		c.unreported = append(c.unreported, b)
	}
	b.unreported += uint64(cost)
}

// report sends reports until the limiter is closed.
func (l *limiter) report() {
	c := l.cluster
	defer close(c.stopped)
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	var lastSent time.Time
	for {
		reports := l.takeReports()
		if len(reports) == 0 && time.Since(lastSent) >= heartbeatInterval {
			reports = append(reports, nil)
		}
		for _, data := range reports {
			c.send(data)
			lastSent = time.Now()
		}
		select {
		case <-ticker.C:
		case <-c.stop:
			return
		}
	}
}

// takeReports encodes what was admitted since the last call, and forgets the servers that have become silent.
func (l *limiter) takeReports() (reports [][]byte) {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cluster
	maps.DeleteFunc(c.peers, func(_ string, heard time.Duration) bool { return now-heard > peerTimeout })
	l.divideAllowance()
	var data []byte
	for _, b := range c.unreported {
		if len(data) > 0 && len(data)+len(b.key)+1+binary.MaxVarintLen64 > c.maxSize {
			reports = append(reports, data)
			data = nil
		}
		data = appendUsage(data, b.key, b.unreported)
		b.unreported = 0
	}
	c.unreported = nil
	if len(data) > 0 {
		reports = append(reports, data)
	}
	return reports
}

// divideAllowance sets the share for the current number of servers.
func (l *limiter) divideAllowance() {
	c := l.cluster
	c.share = overshoot * (float64(l.burst) + l.earned(window)) / float64(1+len(c.peers))
}

// deduct takes what another server has admitted out of the buckets.
func (l *limiter) deduct(server string, data []byte) {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cluster
	c.peers[server] = now
	l.divideAllowance()
	// Reports that a stalled route delivers late must not block a key for long.
	maxDebt := float64(len(c.peers))*float64(l.burst) + l.earned(window)
	for key, used := range usages(data) {
		b, err := l.bucket(key, now)
		if err != nil { // this server rejects the key's messages
			continue
		}
		b.tokens = max(b.tokens-float64(used), -maxDebt)
	}
}

// appendUsage appends one entry of a report: the size of the key in a byte, the key, and the amount as a varint.
func appendUsage(data []byte, key string, used uint64) []byte {
	data = append(data, byte(len(key)))
	data = append(data, key...)
	return binary.AppendUvarint(data, used)
}

// usages yields the entries of a report, up to the first malformed one.
func usages(data []byte) iter.Seq2[[]byte, uint64] {
	return func(yield func([]byte, uint64) bool) {
		for len(data) > 0 {
			end := 1 + int(data[0])
			if end > len(data) {
				return
			}
			used, n := binary.Uvarint(data[end:])
			if n <= 0 || !yield(data[1:end], used) {
				return
			}
			data = data[end+n:]
		}
	}
}
