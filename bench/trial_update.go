package main

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// updateTrials change the configuration of a replicated stream, which the meta group records.
func updateTrials() []trial {
	return []trial{{size: 300, run: updateStream, rows: []target{
		{name: "stream update: median"}, {name: "stream update: p90"},
	}}}
}

// updateStream returns the median and the p90 of updates in milliseconds. As many unmeasured ones come first, so that
// the meta group has a history. The client moves from server to server, because their ways to the leaders differ.
func updateStream(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	var took []float64
	update := func(int) error {
		config := fmt.Sprintf(`{"name":%q,"subjects":[%q],"num_replicas":%d,"description":"%d"}`,
			streamName, streamSubjects, replicas, len(took))
		milliseconds, err := timed(func() error { return c.api("STREAM.UPDATE."+streamName, config, "") })
		took = append(took, milliseconds)
		return err
	}
	if err := oneByOne(c.size, update)(); err != nil {
		return nil, err
	}
	for server := range replicas {
		if err := c.connectTo(server); err != nil {
			return nil, err
		}
		if err := oneByOne(max(c.size/replicas, 1), update)(); err != nil {
			return nil, err
		}
	}
	measured := slices.Sorted(slices.Values(took[c.size:]))
	return []float64{median(measured), measured[len(measured)*9/10]}, nil
}
