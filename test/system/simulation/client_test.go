//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/internal/base/hostnet"
)

// clientHost runs all clients. No fault cuts its links, so it reaches both sides of a partition.
const clientHost = "clients"

// balancer sends a client to a server that has just greeted a probe. nats.go holds a mutex during its handshake, so a
// server that accepts and stays silent, as during its start, would stop virtual time.
type balancer struct {
	w      *world
	dice   dice
	target *server
}

// choose is called without that mutex, and returns the delay before Dial.
func (b *balancer) choose(int) time.Duration {
	for ; ; time.Sleep(poll) {
		b.target = pick(b.dice, b.w.servers...)
		probe, err := b.Dial("tcp", "")
		if err != nil {
			continue
		}
		_ = probe.SetDeadline(time.Now().Add(poll)) // if it is closed, the read fails
		_, err = probe.Read(make([]byte, 1))
		if errors.Join(err, probe.Close()) == nil {
			return between(b.dice, time.Millisecond, poll/2)
		}
	}
}

func (b *balancer) Dial(network, _ string) (net.Conn, error) {
	return b.w.network.Host(clientHost).DialContext(context.Background(), network, b.target.name+":4222")
}

// connect returns a client that begins at a random server, and reconnects for ever.
func (w *world) connect(d dice) jetstream.JetStream { return w.connectAs(d, "app") }

func (w *world) connectAs(d dice, user string) jetstream.JetStream {
	b := &balancer{w: w, dice: d}
	b.choose(0)
	conn, err := nats.Connect("balancer", nats.SetCustomDialer(b), nats.CustomReconnectDelay(b.choose),
		nats.UserInfo(user, user), nats.SkipHostLookup(), nats.IgnoreDiscoveredServers(), nats.MaxReconnects(-1),
		nats.ReconnectBufSize(-1), nats.PingInterval(time.Second),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	must(err)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(requestTimeout))
	must(err)
	return js
}

// connectOnce makes one attempt, for a client that does not reconnect.
func (s *server) connectOnce(user string) (*nats.Conn, error) {
	return nats.Connect("balancer", nats.SetCustomDialer(&balancer{w: s.w, target: s}), nats.NoReconnect(),
		nats.UserInfo(user, user), nats.SkipHostLookup(), nats.IgnoreDiscoveredServers(), nats.Timeout(3*poll),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

// request calls the JetStream API where nats.go has no method, or drops a field of the response.
func (w *world) request(subject, body string, response any) error {
	return request(w.admin, subject, body, response)
}

func request(js jetstream.JetStream, subject, body string, response any) error {
	reply, err := js.Conn().Request("$JS.API."+subject, []byte(body), requestTimeout)
	if err != nil {
		return err
	}
	var envelope struct{ Error *jetstream.APIError }
	must(json.Unmarshal(reply.Data, &envelope))
	if envelope.Error != nil {
		return envelope.Error
	}
	return json.Unmarshal(reply.Data, response)
}

// command runs a command of the program against a server, as the system account.
func (w *world) command(s *server, args ...string) (output string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var out bytes.Buffer
	args = append(args, "--server", "nats://admin:admin@"+s.name+":4222")
	code := commands.Run(hostnet.WithNetwork(ctx, commandNetwork{w.network.Host(clientHost), w}),
		program.Process{Args: args, Stdout: &out, Stderr: &out}, daemon.Drivers{})
	w.tracef("trellis %s: %s", strings.Join(args, " "), &out)
	if code != 0 {
		return "", errors.New(out.String())
	}
	return out.String(), nil
}

// commandNetwork refuses connections to servers that would not greet at once, for the same reason as balancer.
type commandNetwork struct {
	hostnet.Network
	w *world
}

func (n commandNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	name, _, _ := net.SplitHostPort(address)
	for _, s := range n.w.servers {
		p := s.running()
		if p != nil && p.ready.Load() && !p.killed.Load() && (name == s.name || name == p.host.IP()) {
			return n.Network.DialContext(ctx, network, address)
		}
	}
	return nil, syscall.ECONNREFUSED
}
