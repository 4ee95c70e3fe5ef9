//go:build integration

package sessions

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// flapTime outlasts the second after a takeover in which a server refuses another one.
const flapTime = 1100 * time.Millisecond

func (s *site) take(step histories.Step) {
	switch a := step.Action.(type) {
	case nil:
		s.backUpAndRestore(step.Disturbance.Stream, func() {})
	case histories.PublishMQTT:
		s.publishMessages(a)
	case histories.PublishJobs:
		for range a.Count {
			s.publish("jobs", 1, 0)
		}
	case histories.Retain:
		topic, payload := fmt.Sprint("raw/", a.Topic), s.newPayload(0)
		s.retained["state/"+topic] = payload
		s.clients[sensor].publish(mqtt.Packet{Topic: topic, Payload: payload, QoS: 1, Retain: true})
	case histories.RestoreRetained:
		s.restoreRetained(a.Topic)
	case histories.ConnectOncePerMessage:
		s.connectOncePerMessage(a)
	case histories.Reconnect:
		s.reconnect(a)
	case histories.ChangeOption:
		s.changeOption(a.Option)
	case histories.FillMessageStream:
		s.fillMessageStream(a.Servers)
	case histories.DeleteStream:
		s.deleteStream(a.Stream)
	case histories.EditStream:
		s.mustCall("STREAM.UPDATE."+histories.Events, a.Configs[0], nil)
	case histories.PublishEvents:
		s.publishEvents(a.Count)
	case histories.ReceiverOutage:
		s.interruptReceiver(a)
	case histories.PauseReader:
		s.pauseReader(a.Keep)
	default:
		s.t.Fatalf("unknown action %T", a)
	}
	s.awaitRest()
	s.probe()
}

// probe sends one message on each path.
func (s *site) probe() {
	for _, topic := range []string{"data/watched", "jobs", "tasks"} {
		s.publish(topic, 2, 0)
	}
	s.publishEvents(1)
	s.awaitRest()
	s.await(s.checkPayloadLimit)
}

func (s *site) publishMessages(a histories.PublishMQTT) {
	before := s.clients[slow].lostConnections()
	awaitHealing := s.stall(a.Server, a.Stall)
	for range a.Count {
		s.publish("data/load", a.QoS, a.Size)
	}
	awaitHealing()
	s.awaitRest()
	if lost := s.clients[slow].lostConnections() - before; lost > 0 && a.Stall == 0 {
		s.t.Fatalf("the slow subscriber was cut off %d times", lost)
	}
}

func (s *site) connectOncePerMessage(a histories.ConnectOncePerMessage) {
	for _, server := range a.Servers {
		conn, _, err := s.dial(server, 5, mqtt.Connect{
			ID: "script", Will: &mqtt.Packet{Topic: "state/script-will", Payload: "fired", Retain: true},
		})
		s.must(err)
		p := mqtt.Packet{Topic: "state/script", Payload: s.newPayload(0), Retain: a.Retain}
		send(conn, p, mqtt.Packet{Type: mqtt.DISCONNECT})
		conn.Conn.Close()
		s.messages = append(s.messages, message{nameOf(p.Topic, p.Payload), []string{watcher}, false})
		if a.Retain {
			s.retained[p.Topic] = p.Payload
		}
	}
}

func (s *site) reconnect(a histories.Reconnect) {
	time.Sleep(flapTime)
	c := s.clients[a.Client]
	awaitHealing := s.stall(c.server, a.Stall)
	old := c.abandon()
	if old != nil && a.Departure == histories.Disconnect {
		send(old, mqtt.Packet{Type: mqtt.DISCONNECT})
	}
	if old != nil && a.Departure != histories.Abandon {
		old.Conn.Close()
	}
	c.server = a.Server
	s.await(func() error { return s.checkClient(a.Client) })
	awaitHealing()
	time.Sleep(flapTime) // for what the old server does late
}

func (s *site) changeOption(number int) {
	c := new(change)
	if number >= 0 {
		c = changes[number]
		s.setup = s.with(c)
	}
	s.receiver.setup.Store(new(s.setup))
	if c == hookConsumer {
		s.createHookConsumer()
	}
	for i, server := range s.Servers {
		s.configure(i)
		if !c.needsRestart {
			server.Reload()
			continue
		}
		server.Stop()
		server.Start()
		s.AwaitMesh()
		s.connectAdmin()
		s.awaitRest()
	}
	time.Sleep(3 * time.Second) // for what a reload does in the background, and for the HTTP reader to be back
	switch c {
	case hookConsumer:
		s.mustCall("CONSUMER.DELETE.EVENTS."+firstHook, nil, nil)
	case password:
		s.connectAdmin()
	}
}

func (s *site) editMessageStream(maxBytes int64, discard string) {
	var info struct{ Config map[string]any }
	s.mustCall("STREAM.INFO.$MQTT_msgs", nil, &info)
	info.Config["max_bytes"] = maxBytes
	info.Config["discard"] = discard
	s.mustCall("STREAM.UPDATE.$MQTT_msgs", info.Config, nil)
}

func (s *site) fillMessageStream(servers []int) {
	const limit = 200_000 // has room for the jobs of the hung member
	s.editMessageStream(limit, "new")
	s.publish("data/watched", 2, limit)
	publisher := s.clients[histories.Publisher]
	for _, server := range servers {
		time.Sleep(flapTime)
		publisher.server = server
		if s.checkClient(histories.Publisher) == nil {
			s.t.Fatal("a message was confirmed although its stream is full")
		}
	}
	s.editMessageStream(-1, "old")
}

func (s *site) deleteStream(name string) {
	time.Sleep(time.Second) // for the last acknowledgements
	s.mustCall("STREAM.DELETE."+name, nil, nil)
	if name == "$MQTT_rmsgs" {
		clear(s.retained)
	}
}

func (s *site) publishEvents(count int) (indexes []int) {
	for range count {
		s.publishEvent("events.b", 0)
		indexes = append(indexes, s.publishEvent("events.a", 0))
	}
	return indexes
}

func (s *site) interruptReceiver(a histories.ReceiverOutage) {
	s.receiver.down.Store(true)
	defer s.receiver.down.Store(false)
	first := len(s.events)
	s.publishEvents(a.Count)
	time.Sleep(3 * time.Second)
	if a.Purge {
		s.mustCall("STREAM.PURGE."+histories.Events, nil, nil)
		for i := range s.events[first:] {
			s.events[first+i].withdrawn = true
			s.events[first+i].mayBeGone = true
		}
	}
	time.Sleep(time.Second)
}

func (s *site) pauseReader(keep uint64) {
	s.reader.paused.Store(true)
	defer s.reader.paused.Store(false)
	for range 70 {
		e := &s.events[s.publishEvent("events.a", 100_000)]
		e.mayBeGone = true
		s.await(func() error {
			if !s.receiver.has(e.name) {
				return fmt.Errorf("event %d is not posted", e.seq)
			}
			return nil
		})
	}
	s.mustCall("STREAM.PURGE."+histories.Events, api.PurgeRequest{Keep: keep}, nil)
}

func (s *site) restoreRetained(topic int) {
	before := maps.Clone(s.retained)
	s.backUpAndRestore("$MQTT_rmsgs", func() { s.take(histories.Step{Action: histories.Retain{Topic: topic}}) })
	s.retained = before
}

// backUpAndRestore calls between after the backup.
func (s *site) backUpAndRestore(stream string, between func()) {
	time.Sleep(time.Second) // for the last acknowledgements
	chunks, err := s.admin.SubscribeSync(nats.NewInbox())
	s.must(err)
	var backup struct {
		Config json.RawMessage `json:"config"`
		State  json.RawMessage `json:"state"`
	}
	s.mustCall("STREAM.SNAPSHOT."+stream, map[string]string{"deliver_subject": chunks.Subject}, &backup)
	var archive []byte
	for {
		m, err := chunks.NextMsg(timeout)
		s.must(err)
		if len(m.Data) == 0 {
			break
		}
		archive = append(archive, m.Data...)
		if m.Reply != "" {
			s.must(m.Respond(nil))
		}
	}
	between()
	s.mustCall("STREAM.DELETE."+stream, nil, nil)
	var started api.RestoreResponse
	s.mustCall("STREAM.RESTORE."+stream, backup, &started)
	for _, chunk := range append(slices.Collect(slices.Chunk(archive, 64<<10)), nil) {
		s.must(s.request(&nats.Msg{Subject: started.DeliverSubject, Data: chunk}, nil))
	}
	time.Sleep(10 * time.Second) // until the HTTP reader has a consumer again, which interest retention needs
}
