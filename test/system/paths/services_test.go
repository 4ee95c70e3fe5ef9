//go:build integration

package paths

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// These are the rows on which the server itself reads, copies or publishes a message.

var (
	copied       = all(outbound, exemptions{permission: "as in nats-server, the subject of the copy decides"})
	entered      = exemptions{size: "the message has entered on another subject"}
	neverSent    = crossing("the message is stored, and not published")
	otherAccount = all(outbound, exemptions{
		permission: "the subject after the import decides", onIngest: "the importer stores the new subject",
	})
)

// copySubject is where the cell's messages are copied to or from. No transform selects it.
func (c cell) copySubject(name string) string { return "copy." + c.id + "." + name }

// copies is the stream that stores them.
func (c cell) copies() jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: c.id + "-copies", Subjects: []string{c.copySubject("*")}}
}

func (n *network) servicePaths() map[string]path {
	rows := map[string]path{
		"transform's request in": {
			send: asking(n.tenants), receive: responder(n.tenants), stream: fromStream(n.tenants, pull),
			exempt: all(entered, exemptions{permission: "the transform's grant decides"}),
		},
		"forward in":     {send: forwarding(n.home), receive: fromStream(n.home, pull), exempt: entered},
		"dead letter in": {send: burying(n.home), receive: fromStream(n.home, pull), exempt: entered},
		"schedule in": {
			send: scheduling(n.home), receive: scheduled(n.home),
			exempt: all(neverSent, exemptions{permission: "as in nats-server, unless a transform selects the target"}),
		},
		"atomic batch in": {send: batching(n.home), receive: batched(n.home)},
		rejectsRow: {
			send: natsPublisher(n.home.dial), receive: liveCopy(n.home, rejects), out: true,
			exempt: all(copied, exemptions{onIngest: "the message is rejected before a stream gets it"}),
		},
	}
	// A tenant's deliver transform moves the whole hook to a backlog. Behind a route, another server has the streams.
	for prefix, p := range map[string]place{"": n.home, "backlog ": n.tenants, "routed ": n.neighbour} {
		out := func(name string, receive receiver, exempt exemptions) {
			send := natsPublisher(p.dial)
			rows[prefix+name+" out"] = path{send: send, receive: receive, out: true, entry: p, exempt: exempt}
		}
		selecting := map[string]string{"trellis.filter": `subject != ""`, "trellis.order_by": "subject"}
		out("filtered consumer", fromStream(p, pullWith(jetstream.ConsumerConfig{Metadata: selecting})), outbound)
		checking := map[string]string{"trellis.transform": "check"}
		out("consumer transform", fromStream(p, pullWith(jetstream.ConsumerConfig{Metadata: checking})), outbound)
		out("batch get", fromStream(p, directGet(`{"seq": 1, "batch": 2}`)), outbound)
		out("get of last messages", fromStream(p, directGet(`{"multi_last": ["p.>"]}`)), outbound)
		out("get without headers", fromStream(p, directGet(`{"seq": FIRST, "no_hdr": true}`)), outbound)
		out("mirror", mirrored(p), copied)
		out("renaming source", renamedBySource(p), copied)
		out("schedule source", sampled(p), all(copied, neverSent))
		out("stored republish", storedCopy(p, republish), copied)
		out("stored forward", storedCopy(p, forwards), copied)
		out("stored dead letter", storedCopy(p, deadLetters), copied)
		out("stored renaming import", storedImport(p), otherAccount)
		if prefix != "routed " { // nothing would wait for the subscriber's interest
			out("republish", liveCopy(p, republish), copied)
			out("dead letter", liveCopy(p, deadLetters), copied)
			out("renaming import", liveImport(p), otherAccount)
		}
	}
	return rows
}

// A copier makes the server copy the cell's messages to its copySubject, in account A. The copies are made at the
// latest when flush is called.
type copier func(c cell, p place) (flush func())

func republish(c cell, p place) func() {
	config := c.originals()
	config.RePublish = &jetstream.RePublish{Source: c.subject("*"), Destination: c.copySubject("{{wildcard(1)}}")}
	p.addStream(c, owner, config)
	return func() {}
}

// rejects needs nothing but the transforms of the configuration.
func rejects(cell, place) func() { return func() {} }

func deadLetters(c cell, p place) func() {
	s := p.addStream(c, owner, c.originals())
	consumer := must(s.CreateConsumer(c.Context(), withDeadLetters(c.copySubject("dead"))))(c)
	return func() { c.must(must(consumer.Next(jetstream.FetchMaxWait(patience)))(c).Term()) }
}

func forwards(c cell, p place) func() {
	config := jetstream.ConsumerConfig{Durable: "up", Metadata: map[string]string{"trellis.forward": c.copySubject("up")}}
	must(p.addStream(c, owner, c.originals()).CreateConsumer(c.Context(), config))(c)
	return func() {}
}

func withDeadLetters(to string) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{Durable: "worker", Metadata: map[string]string{"trellis.dead_letter": to}}
}

func after(first func(), next func() string) func() string {
	return func() string {
		first()
		return next()
	}
}

func liveCopy(p place, start copier) receiver {
	return func(c cell, user string, _ ...string) func() string {
		sub := natsgo.Subscribe(c.T, connect(c, p.url(user), user), c.copySubject("*"))
		return after(start(c, p), payloads(c, sub))
	}
}

func storedCopy(p place, start copier) receiver {
	return func(c cell, user string, _ ...string) func() string {
		next := pull(c, p.addStream(c, user, c.copies()))
		return after(start(c, p), next)
	}
}

func mirrored(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		p.addStream(c, user, c.originals())
		config := jetstream.StreamConfig{Name: c.id + "-mirror", Mirror: &jetstream.StreamSource{Name: c.id}}
		return pull(c, p.addStream(c, user, config))
	}
}

func renamedBySource(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		p.addStream(c, user, c.originals())
		rename := jetstream.SubjectTransformConfig{Source: c.subject("*"), Destination: c.copySubject("$1")}
		config := c.copies()
		config.Sources = []*jetstream.StreamSource{
			{Name: c.id, SubjectTransforms: []jetstream.SubjectTransformConfig{rename}},
		}
		return pull(c, p.addStream(c, user, config))
	}
}

// withSchedules creates a stream of the cell's subjects and of its copies, and reads those on filter.
func withSchedules(c cell, p place, user, filter string) (stream, func() string) {
	config := c.originals()
	config.Subjects = append(config.Subjects, c.copySubject("*"))
	config.AllowMsgSchedules = true
	s := p.addStream(c, user, config)
	return s, pullWith(jetstream.ConsumerConfig{FilterSubject: filter})(c, s)
}

// schedule returns a message that makes the server copy source, or else this message, to target at once.
func schedule(subject, source, target string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Header.Set("Nats-Schedule", "@at 2000-01-01T00:00:00Z")
	m.Header.Set("Nats-Schedule-Target", target)
	if source != "" {
		m.Header.Set("Nats-Schedule-Source", source)
	}
	return m
}

func sampled(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		s, next := withSchedules(c, p, user, c.copySubject("sample"))
		return after(func() {
			m := schedule(c.copySubject("schedule"), s.first(c).Subject, c.copySubject("sample"))
			must(s.nc.RequestMsg(m, patience))(c)
		}, next)
	}
}

func liveImport(p place) receiver {
	return func(c cell, _ string, _ ...string) func() string {
		return payloads(c, natsgo.Subscribe(c.T, connect(c, p.url(renamer), renamer), "renamed."+c.subject("*")))
	}
}

func storedImport(p place) receiver {
	return func(c cell, _ string, _ ...string) func() string {
		config := jetstream.StreamConfig{Name: c.id, Subjects: []string{"renamed." + c.subject("*")}}
		return pull(c, p.addStream(c, renamer, config))
	}
}

// asking makes a tenant's script send the message as a request.
func asking(p place) sender {
	return func(c cell, user, name, payload string) {
		sendRaw(c, p.dial, user, wire.Pub("ask."+c.subject(name), payload))
	}
}

// responder is a subscriber that responds, so that no request has to time out.
func responder(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		nc, received := connect(c, p.url(user), user), make(chan string, 8)
		must(nc.Subscribe(c.subject("*"), func(m *nats.Msg) {
			received <- string(m.Data)
			_ = m.Respond(nil)
		}))(c)
		natsgo.Flush(c, nc)
		return func() string { return natsgo.Await(c.T, "a request", received) }
	}
}

// burying makes the message a dead letter on the cell's subject.
func burying(p place) sender {
	return func(c cell, user, name, payload string) {
		config := jetstream.StreamConfig{Name: c.id + "-" + name, Subjects: []string{c.copySubject(name)}}
		s := p.addStream(c, user, config)
		must(s.nc.Request(c.copySubject(name), []byte(payload), patience))(c)
		create := fmt.Sprintf(`{"stream_name": %q, "config": {"durable_name": "worker", "ack_policy": "explicit",
			"metadata": {"trellis.dead_letter": %q}}}`, config.Name, c.subject(name))
		if _, refused := request(c.T, s.nc, "$JS.API.CONSUMER.CREATE."+config.Name+".worker", create); !refused {
			m := must(s.nc.Request("$JS.API.CONSUMER.MSG.NEXT."+config.Name+".worker", nil, patience))(c)
			must(s.nc.Request(m.Reply, []byte("+TERM"), patience))(c)
		}
	}
}

// forwarding has a consumer forward the message to the cell's subject.
func forwarding(p place) sender {
	return func(c cell, user, name, payload string) {
		config := jetstream.StreamConfig{Name: c.id + "-" + name, Subjects: []string{c.copySubject(name)}}
		s := p.addStream(c, user, config)
		must(s.nc.Request(c.copySubject(name), []byte(payload), patience))(c)
		create := fmt.Sprintf(`{"stream_name": %q, "config": {"durable_name": "up", "ack_policy": "explicit",
			"metadata": {"trellis.forward": %q}}}`, config.Name, c.subject(name))
		request(c.T, s.nc, "$JS.API.CONSUMER.CREATE."+config.Name+".up", create)
	}
}

// withHeader sends a message with header fields, on the subject that to returns.
func withHeader(p place, to func(c cell, name string) (subject string, fields []string)) sender {
	return func(c cell, user, name, payload string) {
		subject, fields := to(c, name)
		block := "NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n"
		sendRaw(c, p.dial, user, wire.HPub(subject+" reply."+c.id, block, payload))
	}
}

func scheduling(p place) sender {
	return withHeader(p, func(c cell, name string) (string, []string) {
		return c.copySubject(name),
			[]string{"Nats-Schedule: @at 2000-01-01T00:00:00Z", "Nats-Schedule-Target: " + c.subject(name)}
	})
}

func scheduled(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		_, next := withSchedules(c, p, user, c.subject("*"))
		return next
	}
}

func batching(p place) sender {
	return withHeader(p, func(c cell, name string) (string, []string) {
		return c.subject(name), []string{"Nats-Batch-Id: " + name, "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: 1"}
	})
}

func batched(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		config := c.originals()
		config.AllowAtomicPublish = true
		return pull(c, p.addStream(c, user, config))
	}
}
