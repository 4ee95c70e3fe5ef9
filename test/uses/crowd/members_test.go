//go:build integration

package crowd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// A member is one client of a crowd.
type member struct {
	id, user string
	rooms    []string // subjects
}

// A protocol is the way in which a member comes back.
type protocol struct {
	name string
	// stores is set if the member subscribes before the restart, and the server remembers that.
	stores bool
	// attempt connects once, and returns when all rooms are joined.
	attempt func(s *site, m member) error
}

var protocols = []protocol{
	{"NATS subscribers", false, natsClient(func(nc *nats.Conn, room string) error {
		_, err := nc.SubscribeSync(room)
		return err
	})},
	{"NATS publishers", false, natsClient(func(nc *nats.Conn, room string) error { return nc.Publish(room, nil) })},
	{"MQTT 3 sessions", true, device(4, 30*time.Second, nil)},
	{"MQTT 5 sessions", true, device(5, 10*time.Second, nil)},
	{"MQTT with one SUBSCRIBE", false, device(4, 30*time.Second, subscribeAll)},
	{"MQTT with a SUBSCRIBE each", false, device(5, 10*time.Second, subscribeEach)},
	// A publisher that gave up would repeat its messages, and both copies would need their questions.
	{"MQTT publishers", false, device(4, 10*time.Minute, publishEach)},
}

// comeBack repeats its attempts as a stock client does, until one succeeds or ctx ends. It counts those that fail.
func (p protocol) comeBack(ctx context.Context, s *site, m member) (failed int64, err error) {
	for ctx.Err() == nil {
		err = p.attempt(s, m)
		if err == nil {
			return failed, nil
		}
		failed++
		time.Sleep(time.Second)
	}
	return failed, errors.Join(err, ctx.Err())
}

func natsClient(use func(nc *nats.Conn, room string) error) func(*site, member) error {
	return func(s *site, m member) error {
		nc, err := vnet.Connect(s.URL(), nats.UserInfo(m.user, "pw"), nats.NoReconnect())
		if err != nil {
			return err
		}
		defer nc.Close()
		for _, room := range m.rooms {
			err = errors.Join(err, use(nc, room))
		}
		return errors.Join(err, nc.FlushTimeout(4*time.Minute), nc.LastError()) // two unanswered pings
	}
}

// device returns the attempt of an MQTT client that hangs up unless it is done within timeout. Each of its packets
// gets one acknowledgement. Without packets, it expects its stored session.
func device(level byte, timeout time.Duration, packets func(member) []mqtt.Packet) func(*site, member) error {
	return func(s *site, m member) error {
		conn, err := vnet.Local().Dial("tcp", mqttAddr)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer time.AfterFunc(timeout, func() { conn.Close() }).Stop()
		exchange := func(request []byte, responses int) (last []byte, err error) {
			_, err = conn.Write(request)
			for ; responses > 0 && err == nil; responses-- {
				last, err = readBody(conn)
			}
			return last, err
		}
		ack, err := exchange(m.connect(packets == nil).Encode(level), 1)
		switch {
		case err != nil:
			return err
		case ack[1] != 0, packets == nil && ack[0] != 1:
			return fmt.Errorf("CONNACK has the flags %d and the code %d", ack[0], ack[1])
		case packets == nil:
			return nil
		}
		var request []byte
		for _, p := range packets(m) {
			request = append(request, p.Encode(level)...)
		}
		ack, err = exchange(request, len(packets(m)))
		if err == nil && len(ack) > 2 && ack[len(ack)-1] >= 0x80 {
			err = fmt.Errorf("refused with %x", ack)
		}
		return err
	}
}

// readBody reads a packet, and returns what follows its fixed header.
func readBody(r io.Reader) ([]byte, error) {
	var b [1]byte
	_, err := io.ReadFull(r, b[:])
	size := 0
	for shift := 0; err == nil && (shift == 0 || b[0] >= 0x80); shift += 7 {
		_, err = io.ReadFull(r, b[:])
		size |= int(b[0]&0x7f) << shift
	}
	if err != nil {
		return nil, err
	}
	body := make([]byte, size)
	_, err = io.ReadFull(r, body)
	return body, err
}

func (m member) connect(resume bool) mqtt.Connect {
	c := mqtt.Connect{ID: m.id, User: m.user, Password: "pw", Resume: resume}
	if resume {
		c.Props.SessionExpiryInterval = new(uint32(24 * 3600))
	}
	return c
}

func (m member) filters() (filters []mqtt.Filter) {
	for _, room := range m.rooms {
		filters = append(filters, mqtt.Filter{Topic: strings.ReplaceAll(room, ".", "/")})
	}
	return filters
}

func subscribeAll(m member) []mqtt.Packet {
	return []mqtt.Packet{{Type: mqtt.SUBSCRIBE, ID: 1, Filters: m.filters()}}
}

func subscribeEach(m member) (packets []mqtt.Packet) {
	for i, f := range m.filters() {
		packets = append(packets, mqtt.Packet{Type: mqtt.SUBSCRIBE, ID: uint16(i + 1), Filters: []mqtt.Filter{f}})
	}
	return packets
}

func publishEach(m member) (packets []mqtt.Packet) {
	for i, f := range m.filters() {
		packets = append(packets, mqtt.Packet{Topic: f.Topic, QoS: 1, ID: uint16(i + 1)})
	}
	return packets
}
