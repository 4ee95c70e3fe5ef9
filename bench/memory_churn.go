package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// settleTime is longer than the server takes to sweep its caches.
	settleTime = 3 * time.Second
	// closedClients is the length of the list of closed connections, which fills before the first measurement.
	closedClients = 100
	churnWorkers  = 16
	serviceName   = "bench.service"
)

// A churnSite is a server with a standing service.
type churnSite struct {
	*server
	ctx     context.Context
	profile string // the URL of its heap profile
	service *natsAgent
}

func (s memorySuite) openChurnSite(ctx context.Context, p program, user string) (*churnSite, error) {
	profiler, err := freeAddress()
	if err != nil {
		return nil, err
	}
	p.more = fmt.Appendf(p.more, "prof_port: %d\nmax_closed_clients: %d\n", profiler.Port(), closedClients)
	c := &churnSite{ctx: ctx, profile: fmt.Sprintf("http://%v/debug/pprof/heap?gc=1&debug=1", profiler)}
	c.server, err = startServer(ctx, p, s.dir)
	if err != nil {
		return nil, err
	}
	c.addr = c.addr.as(user)
	c.service, err = dialNats(c.addr)
	if err != nil {
		c.stop()
		return nil, err
	}
	_, err = c.service.conn.Subscribe(serviceName, func(m *nats.Msg) { _ = m.Respond(nil) })
	err = errors.Join(err, c.service.conn.Flush())
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *churnSite) close() {
	c.service.conn.Close()
	c.stop()
}

// visit is a client that gets three replies on a subject of its own, and leaves.
func (c *churnSite) visit() error {
	client, err := dialNats(c.addr)
	if err != nil {
		return err
	}
	defer client.conn.Close()
	replies, err := client.conn.SubscribeSync(client.conn.NewInbox())
	for i := 0; i < 3 && err == nil; i++ {
		err = client.conn.PublishRequest(serviceName, replies.Subject, nil)
		if err == nil {
			_, err = replies.NextMsgWithContext(c.ctx)
		}
	}
	return err
}

// liveHeap returns the bytes that are left after two collections, since pools survive one.
func (c *churnSite) liveHeap() (bytes float64, err error) {
	err = pause(c.ctx, settleTime)
	for i := 0; i < 2 && err == nil; i++ {
		bytes, err = c.collect()
	}
	return bytes, err
}

func (c *churnSite) collect() (bytes float64, err error) {
	response, err := monitorClient.Get(c.profile)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	_, figure, _ := strings.Cut(string(text), "\n# HeapAlloc = ")
	_, err = fmt.Sscan(figure, &bytes)
	return bytes, err
}

// growthPer returns what stays on the heap for each of n objects that churn creates and ends, after some to warm up.
func (c *churnSite) growthPer(warmup, n int, churn func(n int) error) (float64, error) {
	var heap [2]float64
	for i, count := range []int{warmup, n} {
		err := churn(count)
		if err == nil {
			heap[i], err = c.liveHeap()
		}
		if err != nil {
			return 0, fmt.Errorf("%w\n%s", err, c.logTail())
		}
	}
	return max(heap[1]-heap[0], 0) / float64(n), nil
}

func (s memorySuite) perDepartedClient(ctx context.Context, tls bool) (float64, error) {
	p := s.program
	p.tls = tls
	c, err := s.openChurnSite(ctx, p, benchUser)
	if err != nil {
		return 0, err
	}
	defer c.close()
	each := s.scaled(200)
	return c.growthPer(2*closedClients, each*churnWorkers, func(n int) error {
		return atOnce(churnWorkers, func(int) error {
			return oneByOne(n/churnWorkers, func(int) error { return c.visit() })()
		})()
	})
}

// perReplacedScript lets a client pass each version of a script. One that stays connected passes it too.
func (s memorySuite) perReplacedScript(ctx context.Context) (float64, error) {
	p := s.program
	p.streams, p.more = &keeping{}, []byte(deploymentsBlock)
	c, err := s.openChurnSite(ctx, p, mapperUser)
	if err != nil {
		return 0, err
	}
	defer c.close()
	var idle []*nats.Conn
	defer func() {
		for _, conn := range idle {
			conn.Close()
		}
	}()
	scripts, warmup := s.scaled(60), s.scaled(20)
	for range warmup + scripts {
		a, err := dialNats(c.addr)
		if err != nil {
			return 0, err
		}
		idle = append(idle, a.conn)
	}
	path, version := filepath.Join(s.dir, "replaced.js"), 0
	replace := func(int) error {
		conn := idle[version]
		version++
		source := fmt.Appendf(nil, "export default m => ({ text: \"version %d\" });\n", version)
		if err := os.WriteFile(path, source, 0o600); err != nil {
			return err
		}
		arguments := []string{"--on", "publish", "bench", path}
		err := deploySuite{program: p}.awaitCommand(ctx, c.addr, mapperUser, benchPassword, arguments...)
		return errors.Join(err, conn.Publish(transformed, nil), conn.Flush(), c.visit())
	}
	return c.growthPer(warmup, scripts, func(n int) error { return oneByOne(n, replace)() })
}
