package state_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// numbered returns n filters whose topics end with their index.
func numbered(prefix string, n int, qos byte) (list []filter) {
	for i := range n {
		list = append(list, filter{Topic: fmt.Sprint(prefix, i), QoS: qos})
	}
	return list
}

func (s *site) sessionCount() uint64 {
	return state.CountSessions(func(stream string, except ...string) map[string]uint64 {
		n := s.count(stream)
		for _, filter := range except {
			n -= len(s.stream(stream).LastMatching([]string{filter}, 1, 1<<40, 1000))
		}
		return map[string]uint64{"A": uint64(n)}
	})["A"]
}

func TestFiltersBeyondTheFirst64ShareConsumers(t *testing.T) {
	onSite(t, func(s *site) {
		s.reload(state.Settings{MaxAckPending: 100})
		c, all := s.open(5, persistent("c")), numbered("t/", 64+256, 1)
		c.request(properties{}, all...)
		s.equal("consumers", len(s.consumers(messages)), 65)
		c.subscribe("$share/g/s", 1).subscribe("one/more", 1)
		s.equal("consumers", len(s.consumers(messages)), 67)
		s.equal("sessions", s.sessionCount(), 1)
		c.leave()
		s.publish(message("t/0", "1", 1), message("t/319", "2", 1))
		c = s.open(5, persistent("c"))
		s.equal("messages", len(c.drain()), 2)
		c.unsubscribe("one/more", "$share/g/s")
		s.equal("consumers and records", []int{len(s.consumers(messages)), s.count(sessions)}, "[65 2]")
	})
}

func TestOverlappingFiltersGetDifferentPages(t *testing.T) {
	inEachCase(t, map[string][2]string{
		"wildcard": {"a/+", "a/b"}, "parent": {"a/#", "a"}, "child": {"a", "a/#"}, "parents": {"a/#", "+/#"},
	}, func(s *site, pair [2]string) {
		s.reload(inPages)
		c := s.open(4, connect{ID: "c"}).subscribe("first", 1).subscribe(pair[0], 1).subscribe("other/x/y", 1)
		s.equal("consumers", len(s.consumers(messages)), 2)
		c.subscribe(pair[1], 1)
		s.equal("consumers", len(s.consumers(messages)), 3)
		s.equal("records of a clean session", s.count(sessions), 1)
	})
}

func TestCopyThatNeverComesHoldsUpNoLaterMessage(t *testing.T) {
	type wait struct {
		prepare func(*site)
		time    time.Duration
	}
	inEachCase(t, map[string]wait{
		"the consumer answers": {func(*site) {}, time.Second},
		"it does not":          {func(s *site) { s.answer("CONSUMER.INFO", ignore) }, 10 * time.Second},
	}, func(s *site, w wait) {
		s.reload(state.Settings{MaxAckPending: 1})
		c := s.open(5, persistent("c")).subscribe("a/+", 1).subscribe("+/b", 1)
		s.publish(message("a/c", "first", 1), message("a/b", "deleted", 1), message("z/b", "last", 1))
		s.call("STREAM.MSG.DELETE."+messages, `{"seq":2}`)
		w.prepare(s)
		c.receive("a/c=first q1")
		elapse(w.time)
		c.receive("a/b=deleted q1", "z/b=last q1")
		s.publish(message("a/b", "again", 1))
		c.receive("a/b=again q1")
	})
}

func TestBacklogOfOverlappingFiltersHoldsUpNoOtherFilter(t *testing.T) {
	onSite(t, func(s *site) {
		s.reload(state.Settings{MaxAckPending: 2})
		c := s.open(5, persistent("c")).subscribe("a/+", 1).subscribe("a/b", 1).subscribe("z/+", 1).subscribe("z/b", 1)
		for i := range 6 {
			s.publish(message("a/c", fmt.Sprint(i), 1))
		}
		s.publish(message("a/b", "overlaps", 1))
		s.publish(message("z/b", "urgent", 1))
		s.equal("the third message", c.drain()[2].Payload, "urgent")
	})
}

func TestFilterInAPageGetsNoMessageFromBeforeIt(t *testing.T) {
	onSite(t, func(s *site) {
		s.reload(inPages)
		c := s.open(5, persistent("c")).subscribe("first", 1).subscribe("t", 1).subscribe("u", 1)
		s.publish(message("t", "old", 1))
		c.expect("t=old q1")
		c.unsubscribe("t")
		c.subscribe("t", 1).vanish()
		s.publish(message("t", "new", 1))
		s.open(5, persistent("c")).receive("t=new q1")
	})
}

func TestLastOfRepeatedFiltersCounts(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("t", "kept", 0)))
		c := s.visitor()
		onlyIfNew := filter{Topic: "t", QoS: 1, RetainHandling: 1}
		last := filter{Topic: "t", QoS: 2, RetainHandling: 1}
		s.equal("SUBACK", c.request(properties{}, onlyIfNew, filter{Topic: "u"}, last), "[1 0 2]")
		s.publish(message("t", "1", 2))
		c.receive("t=kept q0 retain", "t=1 q2")
	})
}

func TestCleanSessionIsStoredOnlyWhenItsConsumersChange(t *testing.T) {
	onSite(t, func(s *site) {
		writes := func(change func()) uint64 {
			before := s.stream(sessions).State().Last
			change()
			return s.stream(sessions).State().Last - before
		}
		clean, lasts := s.visitor(), s.open(5, persistent("c"))
		s.equal("QoS 0, clean", writes(func() { clean.subscribe("t", 0) }), 0)
		s.equal("QoS 1, clean", writes(func() { clean.subscribe("t", 1) }), 1)
		s.equal("QoS 2, clean", writes(func() { clean.subscribe("t", 2) }), 1)
		s.equal("QoS 0", writes(func() { lasts.subscribe("t", 0) }), 1)
		s.equal("the same again", writes(func() { lasts.subscribe("t", 0) }), 0)
		s.equal("options", writes(func() { lasts.request(properties{}, filter{Topic: "t", NoLocal: true}) }), 1)
	})
}

func TestRefusedFilterLeavesNothingAndKeepsTheOldOne(t *testing.T) {
	type refused struct {
		settings state.Settings
		existing []filter
		filter   filter
		refused  string // a part of the request for a consumer
	}
	first := filter{Topic: "first", QoS: 1}
	inEachCase(t, map[string]refused{
		"own consumer":  {state.Settings{}, nil, filter{Topic: "t", QoS: 1}, "msgs.t"},
		"parent level":  {state.Settings{}, nil, filter{Topic: "t/#", QoS: 1}, `msgs.t"`},
		"below":         {state.Settings{}, nil, filter{Topic: "t/#", QoS: 1}, "msgs.t."},
		"journal":       {state.Settings{}, nil, filter{Topic: "t", QoS: 2}, "PUBREL"},
		"shared":        {state.Settings{}, nil, filter{Topic: "$share/g/t", QoS: 1}, "msgs.t"},
		"higher QoS":    {state.Settings{}, []filter{{Topic: "t"}}, filter{Topic: "t", QoS: 1}, "msgs.t"},
		"new page":      {inPages, []filter{first}, filter{Topic: "t", QoS: 1}, "msgs.t"},
		"existing page": {inPages, []filter{first, {Topic: "u", QoS: 1}}, filter{Topic: "t", QoS: 1}, "msgs.t"},
		"into a page":   {inPages, []filter{first, {Topic: "t"}}, filter{Topic: "t", QoS: 1}, "msgs.t"},
	}, func(s *site, r refused) {
		s.reload(r.settings)
		c := s.open(5, persistent("c"))
		for _, f := range r.existing {
			c.subscribe(f.Topic, f.QoS)
		}
		stored := func() []any { return []any{s.consumers(messages), s.consumers(journal), s.count(sessions)} }
		before := stored()
		s.intercept(func(subject, body string) string {
			if strings.Contains(subject, "CREATE") && strings.Contains(body, r.refused) {
				return noRoom
			}
			return pass
		})
		s.equal("SUBACK", c.request(properties{}, r.filter, filter{Topic: "ok"}), []byte{0x97, 0})
		s.repair()
		s.equal("stored", stored(), before)
		for _, resumes := range []bool{false, true} {
			if resumes {
				c.leave()
				c = s.open(5, persistent("c"))
			}
			s.publish(message("t", "1", 1))
			if slices.Contains(r.existing, filter{Topic: "t"}) {
				c.receive("t=1 q0")
			}
			c.receive()
		}
	})
}

func TestConnectionEndsIfAChangeOfItsFiltersCannotBeStored(t *testing.T) {
	subscribe := packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{{Topic: "u", QoS: 1}}}
	unsubscribe := packet{Type: mqtt.UNSUBSCRIBE, ID: 1, Filters: []filter{{Topic: "t"}}}
	type change struct {
		packet packet
		fail   func(*site)
	}
	full := func(s *site) { s.refuseMessages(sessions) }
	inEachCase(t, map[string]change{
		"page":     {subscribe, full},
		"record":   {unsubscribe, full},
		"consumer": {unsubscribe, func(s *site) { s.answer("CONSUMER.DELETE", refusal) }},
		"retained": {subscribe, func(s *site) {
			s.deleteConsumers(retained)
			s.answer("CONSUMER.CREATE."+retained, refusal)
		}},
	}, func(s *site, c change) {
		s.reload(inPages)
		client := s.open(5, persistent("c")).subscribe("t", 1)
		c.fail(s)
		client.send(c.packet)
		s.contains(describeAll(client.received.take()), "DISCONNECT 0x80")
	})
}

func TestRecordsOfAClusterFitIntoAMessage(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		limit := s.manager.RecordLimit()
		s.equal("limit", limit, 63<<10/4*3)
		c, long := s.open(5, persistent("c")), strings.Repeat("<", 200)
		accepted := func(list []filter) int {
			return len(list) - bytes.Count(c.request(properties{}, list...), []byte{0x97})
		}
		s.equal("with QoS 1", accepted(numbered(long+"/a", 10, 1)), 10)
		s.equal("consumers", len(s.consumers(messages)), 3)
		s.equal("with QoS 0", accepted(numbered(long+"/b", 30, 0)), 30)
		s.equal("too long for a page", accepted([]filter{{Topic: strings.Repeat("<", 3000)}}), 0)
		shared := accepted(numbered("$share/g/"+long, 20, 0))
		s.equal("some shared ones are refused", shared > 0 && shared < 20, true)
		s.equal("an existing one", accepted(numbered("$share/g/"+long, 1, 0)), 1)
		c.unsubscribe(long + "/a9")
		c.leave()
		s.equal("the record fits", len(s.last(sessions, recordSubject("c"))) < limit/2+500, true)
		s.equal("records", s.count(sessions), 6)

		c = s.open(5, persistent("c"))
		s.publish(message(long+"/b29", "1", 0))
		s.equal("messages", len(c.drain()), 1)
		c.subscribe(long+"/b29", 1)
		for _, topic := range []string{"/a8", "/b29"} {
			s.publish(message(long+topic, "2", 1))
			c.receive(long + topic + "=2 q1")
		}
	})
}

func TestOpenDeliveriesThatDoNotFitIntoTheRecordGetNewIdentifiers(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		c := s.open(5, persistent("c")).subscribe("t", 1)
		for range 900 {
			s.check(s.admin.Publish("A", "$MQTT.msgs.t", "", nil, nil))
		}
		s.equal("sent", len(c.received.take()), 900)
		c.vanish()
		packets := s.open(5, persistent("c")).drain()
		s.equal("messages", len(packets), 900)
		s.equal("identifiers", []uint16{packets[449].ID, packets[450].ID}, "[450 901]")
	})
}

func TestJSONSizeIsNeverTooSmall(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "plain é", `"`, `\`, "\x01", "<", ">", "&", "\u2028", "\u2029"} {
		need := len(must(json.Marshal(text))) - len(`""`)
		if got := state.JSONSize(text); got < need || got > need+2 {
			t.Errorf("%q needs %d bytes, not %d", text, need, got)
		}
	}
}

func TestResumptionRepairsPages(t *testing.T) {
	const pages = "$MQTT.sess.page.>"
	type damage struct {
		cause     func(*site)
		consumers int
		want      []string
	}
	both := []string{"t=1 q1", "u=2 q1"}
	pageSubject := func(s *site) (name string) {
		s.stream(sessions).Subjects(pages, func(found []byte, _ uint64) bool {
			name = string(found)
			return false
		})
		return name
	}
	inEachCase(t, map[string]damage{
		"lost consumers": {func(s *site) { s.deleteConsumers(messages) }, 2, both},
		"new stream": {func(s *site) {
			s.call("STREAM.DELETE."+messages, "")
			s.restart()
		}, 2, both},
		"lost page":      {func(s *site) { s.call("STREAM.PURGE."+sessions, `{"filter":"`+pages+`"}`) }, 1, nil},
		"changed page":   {func(s *site) { s.put(pageSubject(s), `{"id":"x","subs":{"u":1}}`) }, 2, both[1:]},
		"filter twice":   {func(s *site) { s.put(pageSubject(s), `{"id":"x","subs":{"first":1}}`) }, 1, nil},
		"only QoS 0 now": {func(s *site) { s.put(pageSubject(s), `{"id":"x","subs":{"t":0}}`) }, 1, []string{"t=1 q0"}},
	}, func(s *site, d damage) {
		s.reload(inPages)
		s.publish(series(3, 1)...)
		s.open(5, persistent("c")).subscribe("first", 1).subscribe("t", 1).subscribe("u", 1).leave()
		d.cause(s)
		c := s.open(5, persistent("c"))
		s.publish(message("t", "1", 1), message("u", "2", 1))
		c.receive(d.want...)
		s.equal("consumers", len(s.consumers(messages)), d.consumers)
		s.equal("has a page", s.last(sessions, pages) != "", d.want != nil)
		s.equal("left", s.count(messages), 0)
	})
}

var placesOfFilters = map[string]state.Settings{"own consumer": {}, "page": inPages}

func TestRefusedFilterCanBeRequestedAgainAsANewOne(t *testing.T) {
	inEachCase(t, placesOfFilters, func(s *site, settings state.Settings) {
		s.reload(settings)
		s.publish(retain(message("t", "kept", 0)))
		c, ifNew := s.visitor().subscribe("first", 1), filter{Topic: "t", QoS: 1, RetainHandling: 1}
		s.intercept(func(subject, body string) string {
			if strings.HasPrefix(subject, "CONSUMER.") && strings.Contains(subject, "CREATE."+messages) {
				// The consumer is created, and only the response is lost.
				_ = s.admin.Publish("A", "$JS.API."+subject, "$nowhere", nil, []byte(body))
				return ignore
			}
			return pass
		})
		c.Send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{ifNew}})
		elapse(apiTimeout + time.Second)
		s.equal("SUBACK", c.first(mqtt.SUBACK).Codes, []byte{0x80})
		s.equal("consumers", len(s.consumers(messages)), 1)
		s.repair()
		c.request(properties{}, ifNew)
		s.publish(message("t", "1", 1))
		c.receive("t=kept q0 retain", "t=1 q1")
	})
}

func TestFilterThatIsReplacedKeepsItsPlaceAndItsMessages(t *testing.T) {
	inEachCase(t, placesOfFilters, func(s *site, settings state.Settings) {
		s.reload(settings)
		c := s.open(5, persistent("c")).subscribe("first", 1).subscribe("t", 1).subscribe("u", 1)
		s.publish(message("t", "1", 1))
		c.expect("t=1 q1")
		before := s.consumers(messages)
		c.unsubscribe("first") // which makes room in the record
		c.subscribe("t", 2).subscribe("u", 0).subscribe("u", 0).vanish()
		for _, name := range s.consumers(messages) {
			s.contains(before, name)
		}
		c = s.open(5, persistent("c"))
		s.publish(message("u", "2", 1))
		c.receive("t=1 q1 dup", "u=2 q0")
		c.unsubscribe("t")
		s.equal("consumers", s.consumers(messages), "[]")
		s.equal("has a page", s.last(sessions, "$MQTT.sess.page.>") != "", settings.MaxAckPending != 0)
	})
}
