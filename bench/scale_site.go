package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// scaleTimeout bounds one request, and one start of a server, in the scale suite.
const scaleTimeout = 5 * time.Minute

// A site is a server of the scale suite with a connection to it.
type site struct {
	ctx    context.Context
	server *server
	conn   *nats.Conn
	js     jetstream.JetStream

	size   int           // of the state
	window time.Duration // for repeating one operation
	middle time.Time     // when half of a stream was filled
	peak   float64       // highest disk use seen while filling, in bytes
}

func openSite(ctx context.Context, p program, maxFile, dir string) (*site, error) {
	p.open, p.streams, p.startTimeout = true, &keeping{maxFile: maxFile}, scaleTimeout
	server, err := startServer(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	s := &site{ctx: ctx, server: server}
	if err := s.connect(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *site) connect() (err error) {
	if s.conn, err = nats.Connect("nats://"+s.server.addr.String(), nats.NoReconnect()); err != nil {
		return err
	}
	s.js, err = jetstream.New(s.conn, jetstream.WithDefaultTimeout(scaleTimeout))
	return err
}

func (s *site) close() {
	s.conn.Close()
	s.server.stop()
}

// restart stops the server cleanly, starts it again, and checks that it has the same streams and consumers.
func (s *site) restart() error {
	before, err := s.js.AccountInfo(s.ctx)
	if err != nil {
		return err
	}
	s.conn.Close()
	s.server.end(syscall.SIGTERM)
	if err := s.server.launch(s.ctx); err != nil {
		return err
	}
	if err := s.connect(); err != nil {
		return err
	}
	after, err := s.js.AccountInfo(s.ctx)
	if err == nil && (after.Streams != before.Streams || after.Consumers != before.Consumers) {
		err = fmt.Errorf("%+v before the restart, %+v after it", before.Tier, after.Tier)
	}
	return err
}

// request sends a request and checks that the response is no error and contains want.
func (s *site) request(subject string, body []byte, want string) error {
	m, err := s.conn.Request(subject, body, scaleTimeout)
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	failed := m.Header.Get("Status") != "" || bytes.Contains(m.Data, []byte(`"error"`))
	if failed || !bytes.Contains(m.Data, []byte(want)) {
		return fmt.Errorf("%s %.200s: got %v %.300s, want %s", subject, body, m.Header, m.Data, want)
	}
	return nil
}

// api is request for the JetStream API.
func (s *site) api(endpoint, body, want string) error {
	return s.request("$JS.API."+endpoint, []byte(body), want)
}

// createStream creates a stream with file storage. config holds the other members of its JSON configuration.
func (s *site) createStream(name, config string) error {
	return s.api("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,%s}`, name, config), "")
}

// createConsumer creates a durable pull consumer. config holds further members of its configuration, or is empty.
func (s *site) createConsumer(stream, name, config string) error {
	config = strings.TrimSuffix(fmt.Sprintf(`"durable_name":%q,"ack_policy":"explicit",%s`, name, config), ",")
	body := fmt.Sprintf(`{"stream_name":%q,"config":{%s}}`, stream, config)
	return s.api("CONSUMER.CREATE."+stream+"."+name, body, "")
}

// publish stores n messages of size bytes in one stream. It pipelines them, and waits for an ack only after every 2,000
// messages or 2 MiB, which keeps the server's queue short.
func (s *site) publish(n, size int, subject func(i int) string) error {
	body, every := make([]byte, size), min(2000, max(2<<20/size, 1))
	for i := range n {
		var err error
		if (i+1)%every == 0 || i == n-1 {
			err = s.request(subject(i), body, `"seq"`)
		} else {
			err = s.conn.Publish(subject(i), body)
		}
		if err = cmp.Or(err, s.ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// inParallel calls do for 0 to n-1 from a few goroutines, so that the server can sync several changes at once.
func (s *site) inParallel(n int, do func(i int) error) error {
	errs := make([]error, 8)
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(errs) {
				errs[w] = cmp.Or(do(i), s.ctx.Err())
			}
		})
	}
	workers.Wait()
	return cmp.Or(errs...)
}
