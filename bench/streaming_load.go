package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/stan.go"
)

const (
	streamingChannel = "bench"
	streamingSize    = 128
	// streamingBacklog is the number of messages that the delivery scenario stores for each second of its window.
	streamingBacklog = 100_000
	// streamingPatience bounds the start of the servers, and the wait for deliveries.
	streamingPatience = time.Minute
)

// streamingLoad is one measurement: the servers, a client, and what was measured.
type streamingLoad struct {
	timing  timing
	servers []*exec.Cmd
	conn    stan.Conn

	counted      int
	elapsed, cpu time.Duration
}

// start runs the servers, each with its own embedded NATS server, and connects to the first.
func (l *streamingLoad) start(ctx context.Context, p program, nodes int, dir string) error {
	free, err := freeAddresses(2 * nodes)
	if err != nil {
		return err
	}
	var routes, peers []string
	for i := range nodes {
		routes, peers = append(routes, "nats://"+free[nodes+i].String()), append(peers, fmt.Sprint("n", i))
	}
	log := filepath.Join(dir, "log")
	for i, node := range peers {
		args := []string{
			"-a", free[i].Addr().String(), "-p", strconv.Itoa(int(free[i].Port())), "-l", log,
			"-store", "file", "-dir", filepath.Join(dir, node),
		}
		if nodes > 1 {
			args = append(args, "-cluster", routes[i], "-cluster_name", "bench", "-routes", strings.Join(routes, ","),
				"-clustered", "-cluster_sync", "-cluster_node_id", node, "-cluster_peers", strings.Join(peers, ","),
				"-cluster_log_path", filepath.Join(dir, node+"-raft"))
		}
		server := exec.CommandContext(ctx, p.path, args...)
		if err := server.Start(); err != nil {
			return err
		}
		l.servers = append(l.servers, server)
	}
	for deadline := time.Now().Add(streamingPatience); ; time.Sleep(20 * time.Millisecond) {
		conn, err := stan.Connect("test-cluster", "bench", stan.NatsURL("nats://"+free[0].String()))
		if err == nil {
			l.conn = conn
			return nil
		}
		if text, _ := os.ReadFile(log); ctx.Err() != nil || time.Now().After(deadline) ||
			strings.Contains(string(text), "[FTL]") {
			return fmt.Errorf("%w\n%s", err, text[max(0, len(text)-2000):])
		}
	}
}

func (l *streamingLoad) stop() {
	if l.conn != nil {
		l.conn.NatsConn().Close()
	}
	for _, server := range l.servers {
		_ = server.Process.Kill() // it may have ended by itself
		_ = server.Wait()
	}
}

func (l *streamingLoad) serverCPU() (sum time.Duration, err error) {
	for _, server := range l.servers {
		used, err := cpuTime(server.Process.Pid)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// timed measures work, which returns its number of messages.
func (l *streamingLoad) timed(work func() (int, error)) error {
	before, err := l.serverCPU()
	if err != nil {
		return err
	}
	began := time.Now()
	if l.counted, err = work(); err != nil {
		return err
	}
	l.elapsed = time.Since(began)
	after, err := l.serverCPU()
	l.cpu = after - before
	return err
}

// during returns a condition that holds for the first message, and then until the time has passed.
func during(d time.Duration) func(sent int) bool {
	end := time.Now().Add(d)
	return func(sent int) bool { return sent == 0 || time.Now().Before(end) }
}

// flood publishes with up to 16,384 acknowledgements outstanding, and waits for all of them.
func (l *streamingLoad) flood(more func(sent int) bool) (sent int, err error) {
	var outstanding sync.WaitGroup
	var refused atomic.Pointer[error]
	acknowledged := func(_ string, err error) {
		if err != nil {
			refused.Store(new(err))
		}
		outstanding.Done()
	}
	for payload := make([]byte, streamingSize); more(sent); sent++ {
		outstanding.Add(1)
		if _, err := l.conn.PublishAsync(streamingChannel, payload, acknowledged); err != nil {
			return sent, err
		}
	}
	outstanding.Wait()
	if err := refused.Load(); err != nil {
		return sent, *err
	}
	return sent, nil
}

func (l *streamingLoad) oneByOne(more func(sent int) bool) (sent int, err error) {
	for payload := make([]byte, streamingSize); err == nil && more(sent); sent++ {
		err = l.conn.Publish(streamingChannel, payload)
	}
	return sent, err
}

func (l *streamingLoad) publishAsync() error { return l.publish(l.flood) }
func (l *streamingLoad) publishSync() error  { return l.publish(l.oneByOne) }

func (l *streamingLoad) publish(send func(more func(int) bool) (int, error)) error {
	if _, err := send(during(l.timing.warmup)); err != nil {
		return err
	}
	return l.timed(func() (int, error) { return send(during(l.timing.window)) })
}

// deliver measures how a durable reads and acknowledges a backlog, until the server has confirmed its close.
func (l *streamingLoad) deliver() error {
	backlog := int(streamingBacklog*l.timing.window.Seconds()) + 1
	if _, err := l.flood(func(sent int) bool { return sent < backlog }); err != nil {
		return err
	}
	return l.timed(func() (int, error) {
		received, done := 0, make(chan struct{})
		sub, err := l.conn.Subscribe(streamingChannel, func(*stan.Msg) {
			if received++; received == backlog {
				close(done)
			}
		}, stan.DeliverAllAvailable(), stan.DurableName("bench"))
		if err != nil {
			return 0, err
		}
		select {
		case <-done:
			return backlog, sub.Close()
		case <-time.After(streamingPatience):
			return 0, errors.New("the backlog was not delivered")
		}
	})
}
