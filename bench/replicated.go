package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	replicas = 3
	// recoveryLimit is how long a cluster may take to start, to fail over or to catch up.
	recoveryLimit = 5 * time.Minute
)

// replicatedScenarios are those with streams of three replicas. Clients connect to the stream's leader.
func replicatedScenarios() []scenario {
	const small, large = 128, 4 << 10
	var all []scenario
	for _, row := range []struct {
		load    storing
		regimes []*regime
	}{
		{storing{clients: 1, size: small}, []*regime{durable, always, inMemory}},
		{storing{clients: 1, size: large}, []*regime{durable, always}},
		{storing{clients: 1, size: small, waits: true}, []*regime{durable, always, interval}},
		{storing{clients: 16, size: small, waits: true}, []*regime{durable, always}},
	} {
		for _, r := range row.regimes {
			name := strings.TrimPrefix(row.load.name(), "stream: ") + r.name
			all = append(all, scenario{name: name, counts: stored, streams: r, start: row.load.in(r)})
		}
	}
	all = append(all, largeScenarios("", 64<<10)...)
	all = append(all, steadyScenarios("")...)
	all = append(all,
		scenario{
			name: "consume 128 B", counts: delivered, streams: durable, start: replaying(ongoing, small, replayed),
		},
		scenario{name: "work queue, 8 workers", counts: "done", streams: durable, start: working(8)},
		scenario{name: "1,000 idle streams", counts: "stream and second", instead: idleStreams(1_000, 10*time.Second)},
		scenario{name: "failover, 1 stream", counts: "kill", instead: failover(1)},
		scenario{name: "failover, 1,000 streams", counts: "kill", instead: failover(1_000)},
		scenario{name: "catch up 1 GB", counts: "message", monitor: true, instead: catchUp(250_000, 4_000)},
	)
	for i := range all {
		sc := &all[i]
		sc.name, sc.topology = "replicated: "+sc.name, cluster(replicas)
		if sc.instead != nil {
			sc.streams, sc.rawOnly = durable, true
		}
	}
	return all
}

// createReplicated creates a stream with three replicas, and returns the number of its leader. It waits for a cluster
// that is still starting.
func createReplicated(ctx context.Context, js jetstream.JetStream, c jetstream.StreamConfig) (leader int, err error) {
	c.Replicas = replicas
	// A starting cluster may not answer at all, and a busy one answers late, so the timeout grows.
	for timeout := 2 * time.Second; ; timeout = min(2*timeout, 30*time.Second) {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		stream, err := js.CreateStream(attempt, c)
		cancel()
		if err == nil {
			if leader, err = leaderOf(stream.CachedInfo()); err == nil {
				return leader, nil
			}
		}
		if pause(ctx, 50*time.Millisecond) != nil {
			return 0, fmt.Errorf("create stream %s: %w", c.Name, err)
		}
	}
}

func leaderOf(info *jetstream.StreamInfo) (int, error) {
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return 0, errors.New("the stream has no leader")
	}
	return strconv.Atoi(strings.TrimPrefix(info.Cluster.Leader, "s"))
}

// createStreams creates replicated streams, publishes to each, and returns their subjects by leader.
func createStreams(ctx context.Context, d *deployment, count int) (led [replicas][]string, err error) {
	js, hangUp, err := dialStreams(d.servers[0].addr.as(streamUser))
	if err != nil {
		return led, err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	// Each creation waits for an election, so several run at once.
	const workers = 32
	subjects := numbered("bench.stored.%06d", count)
	leaders, failures := make([]int, count), make([]error, workers)
	var creating sync.WaitGroup
	for w := range workers {
		creating.Go(func() {
			for i := w; i < count && failures[w] == nil; i += workers {
				c := jetstream.StreamConfig{Name: fmt.Sprint(streamName, i), Subjects: subjects[i : i+1]}
				leaders[i], failures[w] = createReplicated(ctx, js, c)
			}
		})
	}
	creating.Wait()
	for i, leader := range leaders {
		led[leader] = append(led[leader], subjects[i])
	}
	if err = errors.Join(failures...); err == nil {
		_, err = publishUntilAcknowledged(ctx, js.Conn(), subjects)
	}
	return led, err
}

// idleStreams measures the CPU time and memory of servers whose streams do nothing.
func idleStreams(count int, window time.Duration) experiment {
	return func(ctx context.Context, d *deployment) (sample, error) {
		_, err := createStreams(ctx, d, count)
		if err == nil {
			err = pause(ctx, window/2)
		}
		if err != nil {
			return noSample(), err
		}
		before, errBefore := d.cpuTime()
		errPause := pause(ctx, window)
		after, errAfter := d.cpuTime()
		got := noSample()
		got.cpu = float64(after-before) / float64(time.Microsecond) / window.Seconds() / float64(count)
		got.resident, got.private, err = d.residentMemory()
		return got, errors.Join(errBefore, errPause, errAfter, err)
	}
}

// failover kills the server that leads the most streams, and measures the time until each of those has acknowledged a
// message that was published on another server.
func failover(count int) experiment {
	return func(ctx context.Context, d *deployment) (_ sample, err error) {
		led, err := createStreams(ctx, d, count)
		if err != nil {
			return noSample(), err
		}
		victim := 0
		for i := range led {
			if len(led[i]) > len(led[victim]) {
				victim = i
			}
		}
		client, err := dialNats(d.servers[(victim+1)%replicas].addr.as(streamUser))
		if err != nil {
			return noSample(), err
		}
		defer func() { err = errors.Join(err, client.stop()) }()
		if err := pause(ctx, time.Second); err != nil {
			return noSample(), err
		}
		start := time.Now()
		d.servers[victim].end(syscall.SIGKILL)
		end, err := publishUntilAcknowledged(ctx, client.conn, led[victim])
		got := noSample()
		got.gap = float64(end.Sub(start)) / float64(time.Millisecond)
		return got, err
	}
}

// publishUntilAcknowledged publishes to each subject again and again, and returns when the last one was acknowledged.
func publishUntilAcknowledged(ctx context.Context, conn *nats.Conn, subjects []string) (_ time.Time, err error) {
	const inbox = "_INBOX.retry."
	var end time.Time
	var mu sync.Mutex
	waiting := make(map[string]bool)
	for _, subject := range subjects {
		waiting[subject] = true
	}
	replies, err := conn.Subscribe(inbox+">", func(m *nats.Msg) {
		mu.Lock()
		defer mu.Unlock()
		if subject := strings.TrimPrefix(m.Subject, inbox); waiting[subject] && checkReply(m.Data) == nil {
			delete(waiting, subject)
			end = time.Now()
		}
	})
	if err != nil {
		return time.Time{}, err
	}
	defer func() { err = errors.Join(err, replies.Unsubscribe()) }()
	for err == nil {
		mu.Lock()
		left, last := maps.Clone(waiting), end
		mu.Unlock()
		if len(left) == 0 {
			return last, nil
		}
		for subject := range left {
			err = errors.Join(err, conn.PublishRequest(subject, inbox+subject, []byte("again")))
		}
		// At most 5,000 attempts a second, so that they leave the machine to the elections.
		err = errors.Join(err, pause(ctx, 2*time.Millisecond+time.Duration(len(left))*200*time.Microsecond))
	}
	return time.Time{}, err
}

// catchUp fills a stream, and restarts a follower with an empty directory. It measures the time until that has all
// messages, and the CPU time of all servers.
func catchUp(messages, size int) experiment {
	return func(ctx context.Context, d *deployment) (sample, error) {
		l := &load{addr: d.servers[0].addr, servers: d.addresses()}
		if err := l.makeStream(jetstream.StreamConfig{MaxMsgs: int64(messages)}); err != nil {
			return noSample(), err
		}
		if err := l.fill(publication{subjects: []string{streamSubject}, size: size}, messages); err != nil {
			return noSample(), err
		}
		var follower *server
		for _, s := range d.servers {
			if s.addr.AddrPort != l.addr.AddrPort {
				follower = s
			}
			if err := awaitMessages(ctx, s, messages); err != nil {
				return noSample(), err
			}
		}
		before, err := d.cpuTime()
		lost, errLost := cpuTime(follower.pid)
		follower.end(syscall.SIGKILL)
		if err := errors.Join(err, errLost, os.RemoveAll(follower.addr.store)); err != nil {
			return noSample(), err
		}
		start := time.Now()
		if err := follower.launch(ctx); err != nil {
			return noSample(), err
		}
		if err := awaitMessages(ctx, follower, messages); err != nil {
			return noSample(), err
		}
		got := noSample()
		got.restart = float64(time.Since(start)) / float64(time.Millisecond)
		after, errAfter := d.cpuTime()
		got.cpu = float64(after-before+lost) / float64(time.Microsecond) / float64(messages)
		got.resident, got.private, err = d.residentMemory()
		return got, errors.Join(errAfter, err)
	}
}

// awaitMessages waits until a server's monitoring endpoint reports so many stored messages.
func awaitMessages(ctx context.Context, s *server, messages int) error {
	for {
		var report struct{ Messages int }
		err := readMonitor(s, "/jsz", &report)
		if err == nil && report.Messages >= messages {
			return nil
		}
		if waited := pause(ctx, 50*time.Millisecond); waited != nil {
			err = errors.Join(waited, err)
			return fmt.Errorf("%s has %d of %d messages: %w", s.name, report.Messages, messages, err)
		}
	}
}

// An experiment takes the place of a load: it drives running servers, and takes its own readings.
type experiment func(context.Context, *deployment) (sample, error)

func (e experiment) run(ctx context.Context, d *deployment) (sample, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	got, err := e(ctx, d)
	if err != nil {
		return noSample(), fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return got, nil
}
