package main

import (
	"cmp"
	"fmt"
)

// creationTrials create durable consumers, which the meta group records.
func creationTrials() (trials []trial) {
	for _, storage := range []string{"file", "memory"} {
		for _, replicas := range []int{1, 3} {
			name := fmt.Sprintf("new consumers: %s R%d", storage, replicas)
			config := fmt.Sprintf(`"storage":%q,"num_replicas":%d`, storage, replicas)
			trials = append(trials, trial{
				size: 200, run: func(c *clusterSite) ([]float64, error) { return createDurables(c, config) },
				rows: []target{
					{name: name + " in turn", floor: 1, aim: 1}, {name: name + " at once", floor: 1, aim: 1},
				},
			})
		}
	}
	return trials
}

// createDurables measures the time to create consumers, in turn and at once. They are spread over as many streams as
// there are servers, because a stream on the meta leader has a shorter way than the others.
func createDurables(c *clusterSite, config string) ([]float64, error) {
	if err := c.awaitHealth(); err != nil {
		return nil, err
	}
	if err := c.connectTo(0); err != nil {
		return nil, err
	}
	stream := func(i int) string { return fmt.Sprint(streamName, i%replicas) }
	for i := range replicas {
		if err := c.retry(func() error { return c.createStream(stream(i), config) }); err != nil {
			return nil, err
		}
	}
	create := func(i int) error { return c.createConsumer(stream(i), fmt.Sprint("c", i), "") }
	inTurn, errInTurn := timed(func() (err error) {
		for i := 0; i < c.size && err == nil; i++ {
			err = create(c.size + i)
		}
		return err
	})
	together, errTogether := timed(atOnce(c.size, create))
	return []float64{inTurn, together}, cmp.Or(errInTurn, errTogether)
}
