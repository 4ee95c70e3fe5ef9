package differential

import (
	"fmt"
	"slices"
	"strings"
)

// distantFuture is a time that no run reaches.
const distantFuture = "2200-01-01T00:00:00Z"

// writable returns the name of a stream to publish to.
func (g *generator) writable() string {
	if s := g.stream(func(s *streamState) bool { return s.config["subjects"] != nil }); s != nil && g.chance(97) {
		return s.Config.Name
	}
	return pick(g, streamNames...)
}

// burst returns how many messages a step publishes. An origin gets one, since a second could remove the first before
// it is copied.
func (g *generator) burst(stream string, most int) int {
	if g.isOrigin(stream) {
		return 1
	}
	return 1 + g.IntN(most)
}

// message returns a publish request with random headers.
func (g *generator) message(stream string) request {
	r := request{operation: "publish", subject: g.subject(stream)}
	if stream == "N" && g.chance(90) {
		r.headers = []string{"Nats-Incr: " + pick(g, "+1", "+1", "-3", "10", "+99999999999999999999", "x")}
	} else if g.chance(95) {
		r.body = fmt.Sprint("m", g.next(), strings.Repeat(".", pick(g, 0, 0, 0, 20, 80)))
	}
	for g.chance(35) && len(r.headers) < 2 {
		if header := g.publishHeader(stream); !g.rollsUpAtLimit(stream, header) {
			r.headers = append(r.headers, header)
		}
	}
	if strings.Contains(strings.Join(r.headers, ""), "Nats-Schedule:") {
		// No plain message may end the schedule, since only nats-server would keep the schedule's message.
		r.subject = prefix(stream) + ".x.3"
	}
	return r
}

// rollsUpAtLimit reports whether headers make a message replace others in a stream, or a copy of it, that also
// discards old messages at a limit.
func (g *generator) rollsUpAtLimit(stream string, headers ...string) bool {
	text := strings.Join(headers, "\n")
	if !strings.Contains(text, "Nats-Rollup: sub") && !strings.Contains(text, "Nats-Schedule") {
		return false
	}
	for name, s := range g.state.streams {
		limited := number(s.config, "max_msgs") > 0 || number(s.config, "max_bytes") > 0
		if limited && s.config["discard"] == "old" && (name == stream || isCopy(name) && g.isOrigin(stream)) {
			return true
		}
	}
	return false
}

func (g *generator) publishHeader(stream string) string {
	var last uint64
	if s := g.state.streams[stream]; s != nil {
		last = s.State.LastSeq
	}
	id := g.messageID(stream)
	expected := "Nats-Expected-Last-Subject-Sequence: " + fmt.Sprint(pick(g, 0, last, g.sequence(stream)))
	return pick(g,
		"Color: red",
		"Nats-Msg-Id: "+id,
		"Nats-Msg-Id: "+id,
		"Nats-Expected-Last-Msg-Id: "+id,
		"Nats-Expected-Stream: "+pick(g, stream, stream, "other"),
		"Nats-Expected-Last-Sequence: "+fmt.Sprint(pick(g, last, last, g.sequence(stream))),
		expected,
		expected+"\r\nNats-Expected-Last-Subject-Sequence-Subject: "+g.filter(stream),
		"Nats-Rollup: "+pick(g, "sub", "sub", "sub", "all", "some"),
		"Nats-TTL: "+pick(g, "2h", "30m", "never", "7200", pick(g, invalidTTLs...)),
		"Nats-Schedule: @at "+distantFuture+"\r\nNats-Schedule-Target: "+g.subject(stream),
	)
}

// messageID returns the id of a stored message, or one of a few that are new since the last restart.
func (g *generator) messageID(stream string) string {
	if s := g.state.streams[stream]; s != nil && !isCopy(stream) {
		if s.Config.Retention == "interest" {
			return fmt.Sprint("once-", g.next())
		}
		if id, _, _ := strings.Cut(s.messages[g.sequence(stream)].Hdrs["Nats-Msg-Id"], "\n"); id != "" {
			return id
		}
	}
	return fmt.Sprint(stream, g.state.restarts, "-", g.IntN(4))
}

func publish(g *generator) {
	stream := g.writable()
	requests := make([]request, g.burst(stream, 6))
	for i := range requests {
		requests[i] = g.message(stream)
	}
	g.call(requests...)
}

func publishAtomicBatch(g *generator) {
	stream, id := g.writable(), fmt.Sprint("batch", g.next())
	if s := g.state.streams[stream]; s != nil && batchLimitsDiffer(s) {
		return
	}
	requests := make([]request, g.burst(stream, 4))
	for i := range requests {
		requests[i] = g.batchMessage(stream, "")
	}
	commit := pick(g, "1", "1", "1", "eob")
	if commit == "eob" {
		requests = append(requests, request{subject: g.subject(stream)})
	}
	for i := range requests {
		r, seq := &requests[i], i+1
		if g.chance(4) {
			seq++
		}
		r.operation = "atomic batch"
		r.headers = append(r.headers, "Nats-Batch-Id: "+id, fmt.Sprint("Nats-Batch-Sequence: ", seq))
		if i == len(requests)-1 {
			r.headers = append(r.headers, "Nats-Batch-Commit: "+commit)
		}
	}
	g.sendBatch(stream, requests)
}

// sendBatch is call, but passes no import if the stream limits the size of messages.
func (g *generator) sendBatch(stream string, requests []request) {
	if s := g.state.streams[stream]; s != nil && number(s.config, "max_msg_size") > 0 {
		g.change(g.account, requests...)
	} else {
		g.call(requests...)
	}
}

// batchMessage returns a message that has at most one fault in its headers, and not the header named, if any.
func (g *generator) batchMessage(stream, without string) request {
	for {
		r := g.message(stream)
		if len(r.headers) == 0 {
			return r
		}
		name, value, _ := strings.Cut(r.headers[0], ": ")
		if stream == "N" && name == "Nats-Schedule" { // it also lacks its increment
			continue
		}
		if len(r.headers) == 1 && name != without && (name != "Nats-TTL" || !slices.Contains(invalidTTLs, value)) {
			return r
		}
	}
}

// batchLimitsDiffer reports whether nats-server has other limits for batches than for single messages in a stream.
func batchLimitsDiffer(s *streamState) bool {
	limited := func(name string) bool { return number(s.config, name) > 0 }
	replaces := limited("max_msgs") && limited("max_msgs_per_subject")
	return s.config["discard"] == "new" && (limited("max_bytes") || replaces)
}

var invalidTTLs = []string{"0", "10ms", "soon"}

// publishFastBatch asks for an acknowledgement of every message, so that each request has a response to wait for.
func publishFastBatch(g *generator) {
	const start, add, commit, end = 0, 1, 2, 3
	s := g.stream(func(s *streamState) bool {
		return s.config["allow_batched"] == true && !g.isOrigin(s.Config.Name) && !batchLimitsDiffer(s)
	})
	if s == nil {
		return
	}
	stream, id, gaps := s.Config.Name, g.next(), pick(g, "ok", "fail")
	requests := make([]request, 2+g.IntN(4))
	for i := range requests {
		kind := add
		switch i {
		case 0:
			kind = start
		case len(requests) - 1:
			kind = pick(g, commit, end)
		}
		requests[i] = g.batchMessage(stream, "Nats-Expected-Last-Msg-Id")
		requests[i].operation = "fast batch"
		requests[i].complete = func(got []message) bool {
			if len(got) == 0 {
				return false
			}
			// The acknowledgement of sequence 0 opens the batch, and one on the last message precedes the result.
			last := decode([]byte(got[len(got)-1].body))
			return field(last, "type") != "ack" || number(last, "seq") > 0 && kind < commit
		}
		requests[i].replySuffix = fmt.Sprintf(".batch%d.1.%s.%d.%d.$FI", id, gaps, i+1, kind)
	}
	g.sendBatch(stream, requests)
}

// useBucket sends what the key-value clients send for put, create, update, delete and purge.
func useBucket(g *generator) {
	if g.state.streams[bucket] == nil {
		g.call(api("stream create", "STREAM.CREATE."+bucket, g.streamConfig(bucket)))
	}
	key := g.subject(bucket)
	get := api("direct get", "DIRECT.GET."+bucket+"."+key, nil)
	if g.isMirrored(bucket) {
		get = api("message get", "STREAM.MSG.GET."+bucket, object{"last_by_subj": key})
	}
	entry := g.read(g.account, get)[0]
	revision := max(number(entry, "headers", "Nats-Sequence"), number(entry, "body", "message", "seq"))
	write := request{operation: "publish", subject: key, headers: pick(g,
		nil,
		[]string{"Nats-Expected-Last-Subject-Sequence: 0"},
		[]string{fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", revision)},
		[]string{"KV-Operation: DEL"},
		[]string{"KV-Operation: PURGE", "Nats-Rollup: sub"},
		[]string{"KV-Operation: PURGE", "Nats-Rollup: sub", "Nats-TTL: 2h"},
	)}
	if g.rollsUpAtLimit(bucket, write.headers...) {
		return
	}
	if len(write.headers) == 0 || !strings.HasPrefix(write.headers[0], "KV-") {
		write.body = fmt.Sprint("v", g.next())
	}
	g.call(write)
	g.read(g.account, get)
}

// selection returns the body of a request for a message.
func (g *generator) selection(stream string) object {
	o := pick(g,
		object{"seq": g.sequence(stream)},
		object{"last_by_subj": g.filter(stream)},
		object{"next_by_subj": g.filter(stream)},
		object{"next_by_subj": g.filter(stream), "seq": g.sequence(stream)},
		object{"start_time": pick(g, "2001-01-01T00:00:00Z", distantFuture, pick(g, extremeTimes...))},
	)
	g.maybe(o, 5, "seq", g.sequence(stream))
	g.maybe(o, 10, "no_hdr", true)
	return o
}

func getMessages(g *generator) {
	stream := g.streamName()
	requests := make([]request, 4)
	for i := range requests {
		requests[i] = api("message get", "STREAM.MSG.GET."+stream, g.selection(stream))
	}
	g.query(requests...)
}

// isMirrored reports whether a stream has a mirror, which may serve direct gets in its place, at random.
func (g *generator) isMirrored(stream string) bool {
	m := g.state.streams["M"]
	return m != nil && m.Config.Mirror.Name == stream
}

func getDirect(g *generator) {
	s := g.stream(func(s *streamState) bool { return s.config["allow_direct"] == true && !g.isMirrored(s.Config.Name) })
	if s == nil {
		return
	}
	stream := s.Config.Name
	batch := object{"batch": 1 + g.IntN(4), "seq": g.sequence(stream)}
	g.maybe(batch, 50, "next_by_subj", g.filter(stream))
	g.maybe(batch, 20, "max_bytes", 1, 60)
	last := object{"multi_last": []string{g.filter(stream), g.filter(stream)}}
	g.maybe(last, 30, "up_to_seq", min(g.sequence(stream), s.State.LastSeq))
	g.maybe(last, 30, "batch", 1, 2)
	g.maybe(last, 20, "seq", g.sequence(stream))
	several := func(body object) request {
		r := api("direct get batch", "DIRECT.GET."+stream, body)
		r.complete = endsWithStatus
		return r
	}
	g.query(
		api("direct get", "DIRECT.GET."+stream, g.selection(stream)),
		several(batch),
		api("direct get", "DIRECT.GET."+stream+"."+g.subject(stream), nil),
		several(last),
	)
}

func endsWithStatus(got []message) bool { return len(got) > 0 && got[len(got)-1].status != "" }

// expireMessage publishes a message with the shortest TTL and waits until it is gone.
func expireMessage(g *generator) {
	s := g.stream(func(s *streamState) bool {
		c := s.config
		keepsTTL := c["subject_delete_marker_ttl"] == nil || number(c, "max_msgs_per_subject") == 1
		return c["allow_msg_ttl"] == true && c["subjects"] != nil && keepsTTL && !g.isOrigin(s.Config.Name)
	})
	if s == nil {
		return
	}
	ack := g.ask(publishing(g.subject(s.Config.Name), "expires", "Nats-TTL: 1s"))
	if seq := number(ack, "body", "seq"); seq > 0 {
		g.awaitRemoval(s.Config.Name, seq)
	}
	g.converge()
}
