package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	burstBytes        = 160 << 20 // of payload, from all publishers together
	defaultMaxPending = 64 << 20
	// burstFiller fills the payloads, and occurs in no framing. So one reader counts them in every protocol.
	burstFiller = '~'
	// burstSilence ends a trial whose reader gets nothing more, as when a route was closed.
	burstSilence = 5 * time.Second
	// maxCatchUp is how much lost time the reader makes up for.
	maxCatchUp = 20 * time.Millisecond
)

// A burstTrial is one burst to one steady reader, on new servers.
type burstTrial struct {
	burstCell
	scale float64 // of the burst and max_pending
	rate  float64 // of the reader, in MB/s
}

func (t burstTrial) maxPending() int { return max(int(defaultMaxPending*t.scale), 1<<20) }

func (t burstTrial) deploy(ctx context.Context, p program, dir string) (_ *deployment, err error) {
	p.tls, p.ws, p.mqtt = t.path.tls, t.path.ws, t.path.mqtt
	if p.mqtt {
		p.streams = interval.of(p.name)
	}
	if t.path.changed != nil && p.name == trellisName {
		p.more, err = t.path.changed.transforms(ctx, dir)
		if err != nil {
			return nil, err
		}
	}
	p.more = fmt.Appendf(p.more, "max_pending: %d\n", t.maxPending())
	return deploy(ctx, t.path.topology, max(len(t.path.topology), 1), p, dir)
}

// run reports whether the reader got the whole burst. A loss is an error unless a server has logged a slow consumer.
func (t burstTrial) run(ctx context.Context, p program, dir string) (kept bool, err error) {
	d, err := t.deploy(ctx, p, dir)
	if err != nil {
		return false, err
	}
	defer d.stop()
	err = t.transfer(d.addresses())
	if err != nil && !slices.ContainsFunc(d.servers, loggedSlowConsumer) {
		return false, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return err == nil, nil
}

func loggedSlowConsumer(s *server) bool {
	text, err := os.ReadFile(s.log)
	return err == nil && bytes.Contains(text, []byte("Slow Consumer Detected"))
}

func (t burstTrial) transfer(servers []address) error {
	reader, err := t.path.dial(servers[len(servers)-1].as(t.path.reader))
	if err != nil {
		return err
	}
	defer reader.close()
	err = t.path.subscribe(reader)
	if err == nil {
		err = awaitInterest(servers)
	}
	if err != nil {
		return err
	}
	var publishers []burstConn
	for range t.publishers {
		c, err := t.path.dial(servers[0])
		if err != nil {
			return err
		}
		defer c.close()
		publishers = append(publishers, c)
	}

	perWrite := max(writeSize/t.size, 1)
	frames := bytes.Repeat(t.path.encode(bytes.Repeat([]byte{burstFiller}, t.size)), perWrite)
	writes := max(int(burstBytes*t.scale)/(t.publishers*perWrite*t.size), 1)
	var writing sync.WaitGroup
	defer writing.Wait()
	for _, c := range publishers {
		defer c.shutdown()
		writing.Go(func() {
			_ = oneByOne(writes, func(int) error { return c.write(frames) })() // the reader reports what is missing
		})
	}
	return t.readSteadily(reader, t.publishers*writes*perWrite*t.size)
}

// readSteadily reads that many bytes of payload. To save time, it speeds up once the rest fits into max_pending.
func (t burstTrial) readSteadily(c burstConn, want int) error {
	watchdog := time.AfterFunc(burstSilence, c.shutdown)
	defer watchdog.Stop()
	buf := make([]byte, readSize)
	start := time.Now()
	var due time.Duration
	for payload, total := 0, 0; payload < want; {
		n, err := c.read(buf)
		if err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", payload, want, err)
		}
		watchdog.Reset(burstSilence)
		total += n
		payload += bytes.Count(buf[:n], []byte{burstFiller})
		rest := float64(want-payload) * float64(total) / float64(max(payload, 1))
		if rest > float64(t.maxPending()) {
			now := time.Since(start)
			due = max(due, now-maxCatchUp) + time.Duration(float64(n)/t.rate*float64(time.Microsecond))
			time.Sleep(due - now)
		}
	}
	return nil
}
