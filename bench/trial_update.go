package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// updateTrials change the configuration of replicated streams, which the meta group records.
func updateTrials() []trial {
	return []trial{{size: 300, run: updateStreams, rows: []target{
		{name: "stream update: median"}, {name: "stream update: p90"},
	}}}
}

// updateStreams returns the median and the p90 of updates in milliseconds. As many unmeasured ones come first, so that
// the meta group has a history. Each server leads one stream, because the meta leader's has a shorter way.
func updateStreams(c *clusterSite) ([]float64, error) {
	if err := c.connectTo(0); err != nil {
		return nil, err
	}
	stream := func(i int) string { return fmt.Sprint(streamName, i%replicas) }
	config := fmt.Sprintf(`"num_replicas":%d`, replicas)
	for i := range replicas {
		err := cmp.Or(c.retry(func() error { return c.createStream(stream(i), config) }), c.awaitHealth())
		if err == nil {
			err = c.moveLeader(stream(i), fmt.Sprint("s", i))
		}
		if err != nil {
			return nil, err
		}
	}
	var took []float64
	err := oneByOne(2*c.size, func(i int) error {
		body := fmt.Sprintf(`{"name":%q,"description":"%d",%s}`, stream(i), i, config)
		milliseconds, err := timed(func() error { return c.api("STREAM.UPDATE."+stream(i), body, "") })
		took = append(took, milliseconds)
		return err
	})()
	if err != nil {
		return nil, err
	}
	measured := slices.Sorted(slices.Values(took[c.size:]))
	return []float64{median(measured), measured[len(measured)*9/10]}, nil
}

// moveLeader returns when a server leads a stream. It gives each step-down a second, since the next would undo it.
func (c *clusterSite) moveLeader(stream, server string) error {
	var asked time.Time
	return c.retry(func() error {
		err := c.api("STREAM.INFO."+stream, "", fmt.Sprintf(`"leader":%q`, server))
		if err != nil && time.Since(asked) > time.Second { // a later attempt shows the outcome
			_ = c.api("STREAM.LEADER.STEPDOWN."+stream, fmt.Sprintf(`{"placement":{"preferred":%q}}`, server), "")
			asked = time.Now()
		}
		return err
	})
}
