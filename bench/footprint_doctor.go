package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// doctorCrowd is the number of consumers, and of connections, on the server that doctor examines.
	doctorCrowd = 10_000
	// doctorMessages is enough for doctor to count the lag of each consumer.
	doctorMessages = 20_000
)

// doctorCPU returns the milliseconds of CPU that a loaded server uses for one diagnosis. Its consumers share a stream
// that gets a message before each diagnosis, as on a busy server.
func (s *footprintSuite) doctorCPU(ctx context.Context, p program) (float64, error) {
	p.open = true
	p.streams = new(keeping)
	p.more = []byte("accounts { SYS { users: [{user: admin, password: admin}] } }\nsystem_account: SYS\n")
	d, err := deploy(ctx, nil, 1, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer d.stop()
	crowded := &site{ctx: ctx, server: d.servers[0], size: max(int(doctorCrowd*s.options.size), 1)}
	if err := crowded.connect(); err != nil {
		return 0, err
	}
	defer crowded.conn.Close()
	clients, err := crowded.addCrowd()
	if err != nil {
		return 0, err
	}
	defer clients.stop()
	admin, err := nats.Connect("nats://admin:admin@" + crowded.server.addr.String())
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	if _, err := crowded.diagnoseFor(admin, s.options.timing.warmup); err != nil {
		return 0, err
	}
	before, err := d.cpuTime()
	if err != nil {
		return 0, err
	}
	diagnoses, err := crowded.diagnoseFor(admin, s.options.timing.window)
	if err != nil {
		return 0, err
	}
	after, err := d.cpuTime()
	return (after - before).Seconds() * 1000 / float64(diagnoses), err
}

// addCrowd adds a stream with consumers that each select a part of it, and idle connections.
func (s *site) addCrowd() (agent, error) {
	if err := s.createStream("S", `"subjects":["s.>"]`); err != nil {
		return nil, err
	}
	subject := func(i int) string { return fmt.Sprint("s.", i%s.size) }
	if err := s.publish(doctorMessages, 32, subject); err != nil {
		return nil, err
	}
	err := s.inParallel(s.size, func(i int) error {
		return s.createConsumer("S", fmt.Sprint("C", i), fmt.Sprintf(`"filter_subject":%q`, subject(i)))
	})
	if err != nil {
		return nil, err
	}
	subjects := make([]string, s.size)
	for i := range subjects {
		subjects[i] = fmt.Sprint("idle.", i)
	}
	return gather(s.server.addr, subjects)
}

// diagnoseFor asks doctor again and again, at least once, and returns how often.
func (s *site) diagnoseFor(admin *nats.Conn, window time.Duration) (n int, err error) {
	for end := time.Now().Add(window); n == 0 || time.Now().Before(end); n++ {
		if err := s.request("s.other", nil, `"seq"`); err != nil {
			return 0, err
		}
		m, err := admin.Request("$SYS.REQ.SERVER."+admin.ConnectedServerId()+".DOCTOR", []byte("{}"), scaleTimeout)
		if err != nil {
			return 0, err
		}
		if !bytes.Contains(m.Data, []byte(`"ok":true`)) {
			return 0, fmt.Errorf("doctor says %.300s", m.Data)
		}
	}
	return n, nil
}
