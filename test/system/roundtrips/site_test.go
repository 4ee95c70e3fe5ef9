//go:build integration

package roundtrips

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

const (
	patience = time.Minute
	mqttAddr = "127.0.0.1:1883"
)

// site is a server with a distant store, and one client.
type site struct {
	*testing.T
	driver *distantDriver
	server *testcluster.Server
	nc     *nats.Conn
	js     jetstream.JetStream
	before int // round trips of the preparation
}

func start(t *testing.T, driver *distantDriver) *site {
	vnet.Current().SetLatency(time.Microsecond)
	s := &site{T: t, driver: driver, server: testcluster.Start(t, testcluster.Options{}).Reserve()}
	s.server.Drivers = new(testcluster.Drivers(driver))
	s.server.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
		jetstream { store_dir: %q }
		mqtt { listen: %q }
		storage { default: far, far { driver: distant, dir: %q }, near { driver: file, dir: %q } }`,
		t.TempDir(), mqttAddr, t.TempDir(), t.TempDir())}
	s.restart()
	t.Cleanup(func() {
		s.server.Stop()
		for _, line := range s.server.Log.Lines() {
			if strings.HasPrefix(line, "[WRN]") || strings.HasPrefix(line, "[ERR]") {
				t.Fatalf("a healthy store has caused %s", line)
			}
		}
	})
	return s
}

func (s *site) restart() {
	s.server.Stop()
	s.server.Start()
	s.nc = s.server.Connect()
	js, err := jetstream.New(s.nc, jetstream.WithDefaultTimeout(patience))
	s.check(err)
	s.js = js
}

// begin ends the preparation.
func (s *site) begin() {
	time.Sleep(time.Second)
	s.before = s.driver.trips()
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func message(subject, body string, header ...string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = []byte(body)
	for i := 0; i < len(header); i += 2 {
		m.Header.Set(header[i], header[i+1])
	}
	return m
}

func api(operation, format string, args ...any) *nats.Msg {
	return message("$JS.API."+operation, fmt.Sprintf(format, args...))
}

// send sends n requests without waiting, and returns the subscription for their responses.
func (s *site) send(n int, request func(i int) *nats.Msg) *nats.Subscription {
	sub, err := s.nc.SubscribeSync(nats.NewInbox())
	s.check(err)
	for i := range n {
		m := request(i)
		m.Reply = sub.Subject
		s.check(s.nc.PublishMsg(m))
	}
	return sub
}

// receive returns n messages, none of which may report a failure.
func (s *site) receive(sub *nats.Subscription, n int) (responses []*nats.Msg) {
	s.Helper()
	for range n {
		m, err := sub.NextMsg(patience)
		s.check(err)
		if m.Header.Get("Status") >= "400" || bytes.Contains(m.Data, []byte(`"error"`)) {
			s.Fatalf("a request has failed: %v %s", m.Header, m.Data)
		}
		responses = append(responses, m)
	}
	return responses
}

func (s *site) burst(n int, request func(i int) *nats.Msg) []*nats.Msg {
	s.Helper()
	return s.receive(s.send(n, request), n)
}

func (s *site) call(m *nats.Msg) *nats.Msg {
	s.Helper()
	return s.burst(1, func(int) *nats.Msg { return m })[0]
}

// configure creates or updates a stream for the subjects below its name. Each further setting begins with a comma.
func configure(operation, name, settings string) *nats.Msg {
	return api("STREAM."+operation+"."+name, `{"name": %q, "subjects": ["%[1]s.>"], "allow_direct": true%s}`,
		name, settings)
}

// key is the subject of a message of fill. One in four matches S.0.*.
func key(i int) string { return fmt.Sprintf("S.%d.%d", i%4, i) }

// fill creates the stream S with n messages, whose payloads count from 0.
func (s *site) fill(n int, settings string, header ...string) {
	s.call(configure("CREATE", "S", settings))
	s.publish(n, header...)
}

func (s *site) publish(n int, header ...string) {
	s.burst(n, func(i int) *nats.Msg { return message(key(i), strconv.Itoa(i), header...) })
}

// fillStreams creates n streams with one message.
func (s *site) fillStreams(n int, settings string) {
	s.burst(n, func(i int) *nats.Msg { return configure("CREATE", fmt.Sprint("S", i), settings) })
	s.burst(n, func(i int) *nats.Msg { return message(fmt.Sprintf("S%d.a", i), "x") })
}

func consumer(name, settings string) *nats.Msg {
	return api("CONSUMER.CREATE.S."+name,
		`{"stream_name": "S", "config": {"durable_name": %q, "ack_policy": "explicit"%s}}`, name, settings)
}

// pull creates a consumer of S, and takes n messages.
func (s *site) pull(n int, settings string) []*nats.Msg {
	s.call(consumer("C", settings))
	return s.receive(s.send(1, func(int) *nats.Msg { return api("CONSUMER.MSG.NEXT.S.C", "%d", n) }), n)
}

func (s *site) answer(deliveries []*nats.Msg, answer string) {
	s.burst(len(deliveries), func(i int) *nats.Msg { return message(deliveries[i].Reply, answer) })
}

// await waits until the info of a stream contains a text.
func (s *site) await(stream, format string, args ...any) {
	s.Helper()
	for began := time.Now(); ; {
		time.Sleep(5 * time.Second)
		info := s.call(api("STREAM.INFO."+stream, "")).Data
		if bytes.Contains(info, fmt.Appendf(nil, format, args...)) {
			return
		}
		if time.Since(began) > patience {
			s.Fatalf("the stream stays at %s", info)
		}
	}
}
