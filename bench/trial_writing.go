package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// smallPayload is the size of a message that is written alone.
const smallPayload = 200

// writingTrials are those that measure what reaches the disk, and what stays there.
func writingTrials() []trial {
	written := func(name string, floor, aim float64) target {
		return target{name: name + ": bytes written", unit: bytesUsed, floor: floor, aim: aim}
	}
	disk := func(name string) target {
		return target{name: name + ": disk after the load", unit: bytesUsed, floor: 5, aim: 2}
	}
	return []trial{
		{size: 5_000, run: lonePublishBytes, rows: []target{written("lone publish", 4, 2)}},
		{size: 2_000, run: fetchAndAckBytes, rows: []target{written("work queue, fetch and ack", 4, 2)}},
		{size: 500, run: watchedPutBytes, rows: []target{written("put with watchers", 8, 2)}},
		{size: 100_000, run: bulkPublishBytes, rows: []target{written("bulk publishes", 1.8, 1.2)}},
		{size: 100_000, run: listingBytes, rows: []target{
			{name: "listing keys: bytes written", unit: bytesUsed, limit: 200_000},
		}},
		{size: 100_000, run: limitedStreamsDisk, rows: []target{disk("streams with limits")}},
		{size: 50_000, run: drainedQueueDisk, rows: []target{disk("drained work queue")}},
	}
}

func lonePublishBytes(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	payload := make([]byte, smallPayload)
	written, err := c.bytesStored(oneByOne(c.size, func(int) error { return c.request(streamSubject, payload, `"seq"`) }))
	return []float64{written / float64(c.size)}, err
}

// queueWorker is the consumer of a work queue.
const queueWorker = "worker"

// fillQueue creates a work queue with a consumer and c.size messages.
func (c *clusterSite) fillQueue(payload int) error {
	if _, err := c.addBenchStream(jetstream.WorkQueuePolicy); err != nil {
		return err
	}
	if err := c.createConsumer(streamName, queueWorker, ""); err != nil {
		return err
	}
	return c.publish(c.size, payload, func(int) string { return streamSubject })
}

// drainQueue fetches and acknowledges all messages of the work queue. The last ack of each batch is confirmed.
func (c *clusterSite) drainQueue(worker jetstream.Consumer, batchSize int) error {
	for left := c.size; left > 0; {
		wanted := min(batchSize, left)
		batch, err := worker.Fetch(wanted)
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			left--
			wanted--
			if wanted > 0 {
				err = cmp.Or(err, m.Ack())
			} else {
				err = cmp.Or(err, m.DoubleAck(c.ctx))
			}
		}
		if err := cmp.Or(err, batch.Error(), c.ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// openWorker returns the work queue's consumer once it answers.
func (c *clusterSite) openWorker() (worker jetstream.Consumer, err error) {
	err = c.retryRequest(func(ctx context.Context) (err error) {
		worker, err = c.js.Consumer(ctx, streamName, queueWorker)
		return err
	})
	return worker, err
}

func fetchAndAckBytes(c *clusterSite) ([]float64, error) {
	if err := c.fillQueue(smallPayload); err != nil {
		return nil, err
	}
	if err := c.restartCluster(streamName); err != nil {
		return nil, err
	}
	worker, err := c.openWorker()
	if err != nil {
		return nil, err
	}
	written, err := c.bytesStored(func() error { return c.drainQueue(worker, 1) })
	return []float64{written / float64(c.size)}, err
}

func watchedPutBytes(c *clusterSite) ([]float64, error) {
	puts := max(int(1_000*c.window.Seconds()), 1)
	if _, err := c.addBucket(); err != nil {
		return nil, err
	}
	kv, err := c.js.KeyValue(c.ctx, bucket)
	if err != nil {
		return nil, err
	}
	watchers := make([]jetstream.KeyWatcher, c.size)
	err = c.inParallel(c.size, func(i int) (err error) {
		watchers[i], err = startWatcher(c.ctx, kv)
		if err == nil {
			<-watchers[i].Updates() // the end of the initial values
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	value := make([]byte, smallPayload)
	written, err := c.bytesStored(oneByOne(puts, func(i int) error {
		if err := c.request(subjectOfKey(i), value, `"seq"`); err != nil {
			return err
		}
		for _, w := range watchers {
			if <-w.Updates() == nil {
				return errors.New("a watcher ended")
			}
		}
		return nil
	}))
	return []float64{written / float64(puts)}, err
}

func bulkPublishBytes(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	written, err := c.bytesStored(func() error { return c.storeAsync(c.size, 1<<10, streamSubject) })
	return []float64{written / float64(c.size)}, err
}

func listingBytes(c *clusterSite) ([]float64, error) {
	if _, err := c.addBucket(); err != nil {
		return nil, err
	}
	if err := c.publish(c.size, 16, subjectOfKey); err != nil {
		return nil, err
	}
	if err := c.restartCluster(bucketStream); err != nil {
		return nil, err
	}
	kv, err := c.js.KeyValue(c.ctx, bucket)
	if err := cmp.Or(err, pause(c.ctx, 2*c.window)); err != nil { // for the writes that follow a start
		return nil, err
	}
	written, err := c.bytesWritten(func() error {
		keys, err := kv.Keys(c.ctx)
		if err == nil && len(keys) != c.size {
			err = fmt.Errorf("listed %d of %d keys", len(keys), c.size)
		}
		return cmp.Or(err, pause(c.ctx, c.window))
	})
	return []float64{written}, err
}

func limitedStreamsDisk(c *clusterSite) ([]float64, error) {
	subjects := numbered("bench.stored.%06d", 10)
	if err := c.connectTo(0); err != nil {
		return nil, err
	}
	err := c.inParallel(len(subjects), func(i int) error {
		config := jetstream.StreamConfig{Name: fmt.Sprint(streamName, i), Subjects: subjects[i : i+1], MaxBytes: mebibyte}
		_, err := createReplicated(c.ctx, c.js, config)
		return err
	})
	if err != nil {
		return nil, err
	}
	if _, err := publishUntilAcknowledged(c.ctx, c.conn, subjects); err != nil {
		return nil, err
	}
	if err := c.storeAsync(c.size, 1<<10, subjects...); err != nil {
		return nil, err
	}
	return c.diskAfterLoad()
}

func drainedQueueDisk(c *clusterSite) ([]float64, error) {
	if err := c.fillQueue(1 << 10); err != nil {
		return nil, err
	}
	worker, err := c.openWorker()
	if err != nil {
		return nil, err
	}
	if err := c.drainQueue(worker, pulled); err != nil {
		return nil, err
	}
	return c.diskAfterLoad()
}

// diskAfterLoad waits four windows, and returns the bytes that are allocated to all stores.
func (c *clusterSite) diskAfterLoad() ([]float64, error) {
	var sum float64
	err := pause(c.ctx, 4*c.window)
	for _, s := range c.cluster.servers {
		used, failure := diskUse(s.addr.store)
		sum += used
		err = cmp.Or(err, failure)
	}
	return []float64{sum}, err
}
