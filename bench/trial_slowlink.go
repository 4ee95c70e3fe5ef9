package main

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// slowdown is the factor by which the round trip between the servers grows.
	slowdown = 200
	// slowLinkMessage is the size of a message in bytes.
	slowLinkMessage = 16 << 10
)

// slowLinkTrials are those in which the routes become slower while a stream replicates.
func slowLinkTrials() []trial {
	return []trial{{size: 20_000, roundTrip: time.Millisecond, run: storeAfterSlowdown, rows: []target{
		{name: "link slows down to 200 ms: rate", unit: perSecond, higher: true},
	}}}
}

// storeAfterSlowdown returns the messages stored per second, from the moment at which the routes slow down.
func storeAfterSlowdown(c *clusterSite) ([]float64, error) {
	_, err := c.addStream(jetstream.StreamConfig{
		Name: streamName, Subjects: []string{streamSubjects}, MaxBytes: bulkStreamBytes,
	})
	if err != nil {
		return nil, err
	}
	err = c.storeAsync(max(c.size/10, 1), slowLinkMessage, streamSubject)
	if err != nil {
		return nil, err
	}
	c.delay.Store(int64(slowdown * c.roundTrip / 2))
	milliseconds, err := timed(func() error { return c.storeAsync(c.size, slowLinkMessage, streamSubject) })
	return []float64{float64(c.size) / milliseconds * 1000}, err
}
