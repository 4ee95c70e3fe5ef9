package delivery_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/sdk/transform"
)

// traces returns the steps of each trace that the servers publish from now on, such as "in eg".
func (n *network) traces() *lines {
	var traces lines
	for _, s := range n.servers {
		s.SetTraceHandler(func(t *msgtrace.Trace) {
			var document struct {
				Events []struct{ Type, Verdict, Error string }
			}
			err := json.Unmarshal(must(json.Marshal(t)), &document)
			var steps []string
			for _, e := range must(document, err).Events {
				steps = append(steps, strings.Fields(e.Type+" "+e.Verdict+" "+e.Error)...)
			}
			traces.addf("%s", strings.Join(steps, " "))
		})
	}
	return &traces
}

func traced(subject, body string, fields ...string) message {
	return message{subject: subject, header: headerBlock(append(fields, "Nats-Trace-Dest: traces")...), body: body}
}

const traceOnly = "Nats-Trace-Only: true"

func TestEachServerOnThePathTracesAMessage(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		traces, subscriber, stream := n.traces(), to.connect("A").subscribe("a 1"), to.addStream("A", "a")
		n.settle()
		for _, m := range []message{traced("a", "x"), traced("a", "y", traceOnly)} {
			from.connect("A").publish(m)
			n.settle()
			got := traces.take()
			expectEqual(t, "several servers have traced it", len(got) > 1, from != to)
			expectEqual(t, "steps of the last", got[len(got)-1], "in eg js")
			for _, steps := range got[:len(got)-1] {
				expectEqual(t, "steps", steps, "in eg")
			}
		}
		subscriber.expect("1 a x")
		expectEqual(t, "stored", stream.expect("stored a x")[0].field(msgtrace.DestHeader), msgtrace.Disabled)
	})
}

func TestTraceEntersAnotherAccountOnlyIfThatIsAllowed(t *testing.T) {
	inEachCase(t, map[string]bool{"allowed": true, "not": false}, func(t *testing.T, n *network, allowed bool) {
		accounts := sharing(serviceImport("B", "work", "help"), streamImport("B", "news", ""))
		for _, e := range accounts[1].Exports {
			e.AllowTrace = allowed && e.Kind == exchange.Services
		}
		accounts[0].Imports[1].AllowTrace = allowed
		s := n.server("s", accounts...)
		traces, a, b := n.traces(), s.connect("A").subscribe("news 1"), s.connect("B").subscribe("work 1")
		a.publish(traced("help", "x"), traced("help", "y", traceOnly))
		b.publish(traced("news", "x"), traced("news", "y", traceOnly))
		last := map[bool]string{true: " eg"}[allowed]
		expectList(t, "traces", traces.take(), "in si"+last, "in si"+last, "in se"+last, "in se"+last)
		a.expect("1 news x")
		expectEqual(t, "the service sees the destination",
			b.expect("1 work x")[0].field(msgtrace.DestHeader) == "traces", false)
	})
}

func TestTraceShowsTheVerdictsOfTransforms(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.setStages(stageOn(transform.OnPublish, "A", "a", byBody), stageOn(transform.OnDeliver, "A", "a", byBody),
			stageOn(transform.OnIngest, "A", "b", byBody))
		s.addStream("A", "b")
		traces, c := n.traces(), s.connect("A").subscribe("a 1")
		c.publish(traced("a", "keep"), traced("a", "reject"), traced("a", "secret"), traced("b", "x"))
		expectList(t, "traces", traces.take(),
			"in eg unchanged eg unchanged eg", "in eg rejected no", "in eg replaced eg replaced eg", "in js eg pending")
		c.expect("1 a keep", "1 a masked")
		denied := s.connect("A").restrict(denying("traces"))
		denied.publish(traced("c", "x"))
		denied.expectOutcomes("denied traces")
	})
}
