package differential

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// consumer returns an existing consumer that satisfies a condition, which may be nil, with the name of its stream.
func (g *generator) consumer(condition func(*consumerState) bool) (string, *consumerState) {
	matching := func(s *streamState) (found []*consumerState) {
		for _, name := range slices.Sorted(maps.Keys(s.consumers)) {
			if c := s.consumers[name]; condition == nil || condition(c) {
				found = append(found, c)
			}
		}
		return found
	}
	s := g.stream(func(s *streamState) bool { return len(matching(s)) > 0 })
	if s == nil {
		return "", nil
	}
	return s.Config.Name, pick(g, matching(s)...)
}

// consumerPath returns "<stream>.<consumer>" of a consumer that exists most of the time.
func (g *generator) consumerPath() string {
	if stream, c := g.consumer(nil); c != nil && g.chance(90) {
		return stream + "." + c.Name
	}
	return g.streamName() + ".c1"
}

// createConsumer makes consumers whose timers do not fire during a run.
func createConsumer(g *generator) {
	stream, name := g.streamName(), pick(g, "c1", "c2", "c3")
	c := object{"durable_name": name, "ack_policy": "explicit", "ack_wait": time.Hour}
	if name == "c3" {
		delete(c, "durable_name")
		c["name"], c["inactive_threshold"] = name, time.Hour
	}
	g.maybe(c, 25, "ack_policy", "none", "all")
	g.maybe(c, 40, "deliver_policy", "last", "new", "by_start_sequence", "by_start_time")
	switch c["deliver_policy"] {
	case "by_start_sequence":
		c["opt_start_seq"] = g.sequence(stream)
	case "by_start_time":
		c["opt_start_time"] = pick(g, "2001-01-01T00:00:00Z", distantFuture)
	}
	g.maybe(c, 20, "deliver_subject", "deliver."+stream+"."+name)
	if stream != "P" && stream != "Q" {
		g.maybe(c, 15, "mem_storage", true)
	}
	g.maybe(c, 15, "headers_only", true)
	for range g.IntN(4) {
		g.changeConsumerSetting(stream, c)
	}
	if g.unsafeRefilter(stream, name, c) {
		return
	}
	body := object{"stream_name": stream, "config": c}
	g.maybe(body, 30, "action", "create", "create", "update")
	subject := "CONSUMER.CREATE." + stream + "." + name
	if filter, ok := c["filter_subject"].(string); ok && !strings.ContainsAny(filter, "*>") && filter != "" {
		subject += "." + filter
	} else if g.chance(15) {
		subject = "CONSUMER.DURABLE.CREATE." + stream + "." + name
	}
	g.call(api("consumer create", subject, body))
}

func (g *generator) changeConsumerSetting(stream string, c object) {
	if g.chance(40) {
		delete(c, "filter_subject")
		delete(c, "filter_subjects")
		if g.chance(70) {
			c["filter_subject"] = g.filter(stream)
		} else {
			c["filter_subjects"] = []string{g.filter(stream), g.subject(stream)}
		}
		return
	}
	settings := map[string][]any{
		"max_ack_pending": {-1, 1, 3, 10},
		"max_deliver":     {-1, 1, 2, 3},
		"backoff":         {nil, []time.Duration{time.Hour, 2 * time.Hour}},
		"description":     {"", "text"},
		"metadata":        {nil, object{"owner": "test"}},
		"max_batch":       {0, 2},
		"max_waiting":     {0, 5},
		"max_bytes":       {0, 200},
		"sample_freq":     {"", "100%"},
	}
	setting := pick(g, slices.Sorted(maps.Keys(settings))...)
	c[setting] = pick(g, settings[setting]...)
}

func updateConsumer(g *generator) {
	stream, old := g.consumer(nil)
	if old == nil {
		return
	}
	c := maps.Clone(old.config)
	g.changeConsumerSetting(stream, c)
	g.maybe(c, 5, "ack_policy", "none", "all", "explicit")
	g.maybe(c, 5, "deliver_policy", "all", "new")
	if g.unsafeRefilter(stream, old.Name, c) {
		return
	}
	body := object{"stream_name": stream, "config": c, "action": pick(g, "", "update", "update", "create")}
	g.call(api("consumer update", "CONSUMER.CREATE."+stream+"."+old.Name, body))
}

// unsafeRefilter reports whether a configuration changes the filters of a consumer that has unacknowledged
// messages, removes the last filter, or adds stored messages to those that match.
func (g *generator) unsafeRefilter(stream, name string, config object) bool {
	s := g.state.streams[stream]
	if s == nil || s.consumers[name] == nil {
		return false
	}
	c := s.consumers[name]
	filters := filtersOf(config)
	old := filtersOf(c.config)
	for _, m := range s.messages {
		if m.matches(filters) && !m.matches(old) {
			return true
		}
	}
	return (c.NumAckPending > 0 || filters[0] == ">") && !slices.Equal(filters, old)
}

// filtersOf returns the filters of a consumer configuration; ">" if it has none.
func filtersOf(config any) []string {
	c := convert[struct {
		One  string   `json:"filter_subject"`
		Many []string `json:"filter_subjects"`
	}](config)
	if len(c.Many) > 0 {
		return c.Many
	}
	return []string{cmp.Or(c.One, ">")}
}

func deleteConsumer(g *generator) {
	path := g.consumerPath()
	stream, _, _ := strings.Cut(path, ".")
	if s := g.state.streams[stream]; s == nil || s.Config.Retention != "interest" || s.State.LastSeq > 0 {
		g.call(api("consumer delete", "CONSUMER.DELETE."+path, nil))
	}
}

func pauseConsumer(g *generator) {
	body := object{}
	g.maybe(body, 60, "pause_until", distantFuture, distantFuture, "2001-01-01T00:00:00Z")
	g.call(api("consumer pause", "CONSUMER.PAUSE."+g.consumerPath(), body))
}

func resetConsumer(g *generator) {
	if stream, c := g.consumer(nil); c != nil {
		body := object{"seq": g.sequence(stream)}
		if c.NumAckPending == 0 && g.chance(50) { // the floors agree
			body = nil
		}
		g.call(api("consumer reset", "CONSUMER.RESET."+stream+"."+c.Name, body))
	}
}

func inspectConsumers(g *generator) {
	page := object{"offset": pick(g, 0, 0, 1, 9)}
	g.query(
		api("consumer info", "CONSUMER.INFO."+g.consumerPath(), nil),
		api("consumer names", "CONSUMER.NAMES."+g.streamName(), page),
		api("consumer list", "CONSUMER.LIST."+g.streamName(), page),
	)
}

// room returns how many more messages may be unacknowledged.
func (c *consumerState) room() int {
	if c.Config.MaxAckPending <= 0 || c.Config.AckPolicy == "none" {
		return 1 << 20
	}
	return c.Config.MaxAckPending - c.NumAckPending
}

// consume receives messages from a consumer. It asks only for what must be answered at once.
func consume(g *generator) {
	stream, c := g.consumer(func(c *consumerState) bool { return !c.Paused && c.room() > 0 && c.NumPending > 0 })
	if c == nil || g.chance(25) {
		stream, c = g.consumer(func(c *consumerState) bool { return !c.Paused && c.room() > 0 })
	}
	var responses []any
	switch {
	case c == nil:
		return
	case c.Config.DeliverSubject != "":
		due := min(c.NumPending, c.room())
		if due == 0 {
			return
		}
		responses = g.change(g.account, request{
			operation: "push", subject: c.Config.DeliverSubject, listen: true,
			complete: func(got []message) bool { return len(got) >= due },
		})
	default:
		var requests []request
		largest := pick(g, 1, 3, 3)
		for room := c.room(); room > 0 && (requests == nil || g.chance(30)); {
			batch := min(1+g.IntN(largest), room)
			room -= batch
			requests = append(requests, pull(stream+"."+c.Name, object{"batch": batch, "no_wait": true}))
		}
		if largest > 1 {
			responses = g.change(g.account, requests...)
		} else {
			responses = g.call(requests...)
		}
	}
	received := g.keepDeliveries(responses)
	if c.Config.AckPolicy == "all" && len(received) > 0 {
		for _, subject := range []string{pick(g, received...), received[len(received)-1]} {
			g.call(request{operation: "acknowledge", subject: subject})
		}
	}
}

// watch reads the last message of each subject, as a key-value watcher does when it starts.
func watch(g *generator) {
	s := g.stream(func(s *streamState) bool { return s.Config.Retention == "limits" })
	if s == nil {
		return
	}
	stream := s.Config.Name
	c := object{
		"name": "watcher", "deliver_policy": "last_per_subject", "filter_subject": g.filter(stream), "mem_storage": true,
		"ack_policy": "none", "inactive_threshold": time.Hour,
	}
	create := api("consumer create", "CONSUMER.CREATE."+stream+".watcher", object{"stream_name": stream, "config": c})
	if field(g.send(g.account, create)[0], "body", "error") == missing {
		if g.chance(50) {
			g.ask(pull(stream+".watcher", object{"batch": 1, "no_wait": true}))
			g.ask(api("consumer reset", "CONSUMER.RESET."+stream+".watcher", nil))
		}
		g.send(g.account, pull(stream+".watcher", object{"batch": 50, "no_wait": true}))
		g.call(api("consumer delete", "CONSUMER.DELETE."+stream+".watcher", nil))
	}
}

// keepDeliveries notes the acknowledgement subjects of received messages, and returns them.
func (g *generator) keepDeliveries(responses []any) (received []string) {
	for _, response := range responses {
		for _, m := range list(response) {
			if reply := field(m, "reply").(string); reply != "" {
				received = append(received, reply)
			}
		}
	}
	g.deliveries = append(g.deliveries, received...)
	return received
}

// consumerOf returns the consumer that a subject acknowledges to, or nil if it was deleted or reset since the delivery.
func (g *generator) consumerOf(ackSubject string) *consumerState {
	tokens := strings.Split(ackSubject, ".") // $JS.ACK.<stream>.<consumer>.<deliveries>.<stream seq>.<consumer seq>...
	if s := g.state.streams[tokens[2]]; s != nil {
		if c := s.consumers[tokens[3]]; c != nil && number(tokens[6]) <= c.Delivered.ConsumerSeq {
			return c
		}
	}
	return nil
}

func pull(path string, body object) request {
	r := api("pull", "CONSUMER.MSG.NEXT."+path, body)
	r.complete = func(got []message) bool { return len(got) >= body["batch"].(int) || endsWithStatus(got) }
	return r
}

// acknowledge answers received messages of one consumer, some of them more than once. Messages that it rejects are
// pulled again at once.
func acknowledge(g *generator) {
	if len(g.deliveries) == 0 {
		return
	}
	chosen := pick(g, g.deliveries...)
	c, path := g.consumerOf(chosen), strings.Join(strings.Split(chosen, ".")[2:4], ".")
	var acks, pulls []request
	g.deliveries = slices.DeleteFunc(g.deliveries, func(subject string) bool {
		if g.consumerOf(subject) != c || g.chance(40) {
			return false
		}
		kind := pick(g, "", "+ACK", "+ACK", "+TERM", "+TERM reason", "+WPI")
		if c.Config.DeliverSubject == "" && c.Config.AckPolicy == "explicit" && !c.Paused && c.room() > len(pulls) &&
			g.chance(40) {
			kind = "-NAK"
			pulls = append(pulls, pull(path, object{"batch": 1, "no_wait": true}))
		}
		acks = append(acks, request{operation: "acknowledge", subject: subject, body: kind})
		return g.chance(90)
	})
	if len(pulls) == 0 {
		g.call(acks...)
	} else {
		user, acks := g.throughImport(acks)
		g.send(user, acks...)
		g.keepDeliveries(g.call(pulls...))
	}
}
