package jetstream

import "bytes"

// A header block begins with headerLine, with perhaps a status before the end of that line, and ends with an empty line.
const (
	headerVersion = "NATS/1.0"
	headerLine    = headerVersion + crlf
	crlf          = "\r\n"
)

// requestInfo is a header by which servers tell each other of requesters. It is never stored.
const requestInfo = "Nats-Request-Info"

// directions are what the header of a published message tells the stream to do. They lie in the header; what is empty is
// as good as not there.
type directions struct {
	id, stream, lastID           []byte // Nats-Msg-Id, Nats-Expected-Stream, Nats-Expected-Last-Msg-Id
	last, lastOfSubject, subject []byte // Nats-Expected-Last-Sequence, -Last-Subject-Sequence, -Last-Subject-Sequence-Subject
	rollup, ttl, source          []byte // Nats-Rollup, Nats-TTL, Nats-Stream-Source
	increment, schedule          []byte // Nats-Incr, Nats-Schedule
	scheduler, scheduleNext      []byte // Nats-Scheduler, Nats-Schedule-Next
	batch                        []byte // Nats-Batch-Id
	batchSequence, batchCommit   []byte // Nats-Batch-Sequence, Nats-Batch-Commit
	status                       bool   // the first line has one
	requester                    bool   // Nats-Request-Info is there
	copiedTotal                  bool   // the body is the total of a counter in another stream; see restrict
}

// read finds the directions in a header block. Names are exact, and the first line with a name counts.
func (d *directions) read(block []byte) {
	first, rest, _ := bytes.Cut(block, []byte(crlf))
	d.status = len(first) > len(headerVersion)
	for len(rest) > len(crlf) {
		var line []byte
		line, rest, _ = bytes.Cut(rest, []byte(crlf))
		if len(line) < len("Nats-") || line[0] != 'N' || line[4] != '-' {
			continue
		}
		name, value, found := bytes.Cut(line, []byte{':'})
		if !found {
			continue
		}
		for len(value) > 0 && value[0] == ' ' {
			value = value[1:]
		}
		if place := d.place(name); place != nil && *place == nil {
			*place = value
		}
	}
}

// conditional reports whether the message replaces others, or is to be stored only if something holds.
func (d *directions) conditional() bool {
	return len(d.rollup)+len(d.stream)+len(d.last)+len(d.lastOfSubject)+len(d.subject)+len(d.lastID) > 0
}

// place is where the value of a header goes, nil if it directs nothing.
func (d *directions) place(name []byte) *[]byte {
	switch string(name) {
	case "Nats-Msg-Id":
		return &d.id
	case "Nats-Expected-Stream":
		return &d.stream
	case "Nats-Expected-Last-Sequence":
		return &d.last
	case "Nats-Expected-Last-Subject-Sequence":
		return &d.lastOfSubject
	case "Nats-Expected-Last-Subject-Sequence-Subject":
		return &d.subject
	case "Nats-Expected-Last-Msg-Id":
		return &d.lastID
	case "Nats-Rollup":
		return &d.rollup
	case "Nats-TTL":
		return &d.ttl
	case "Nats-Stream-Source":
		return &d.source
	case headerIncrement:
		return &d.increment
	case headerBatchID:
		return &d.batch
	case "Nats-Batch-Sequence":
		return &d.batchSequence
	case headerBatchCommit:
		return &d.batchCommit
	case headerSchedule:
		return &d.schedule
	case headerScheduler:
		return &d.scheduler
	case headerScheduleNext:
		return &d.scheduleNext
	case requestInfo:
		d.requester = true
	}
	return nil
}

// kept returns the header block as it is stored, appended to dst: without a status and what tells of the requester; nothing if that is all.
func kept(dst, block []byte) []byte {
	start := len(dst)
	_, rest, _ := bytes.Cut(block, []byte(crlf))
	dst = append(dst, headerLine...)
	begun := len(dst)
	for len(rest) > len(crlf) {
		end := bytes.Index(rest, []byte(crlf))
		if end < 0 {
			end = len(rest) - len(crlf)
		}
		line := rest[:end+len(crlf)]
		rest = rest[len(line):]
		if !bytes.HasPrefix(line, []byte(requestInfo+":")) {
			dst = append(dst, line...)
		}
	}
	if len(dst) == begun {
		return dst[:start]
	}
	return append(dst, crlf...)
}

// headerValue returns the value of the first line with a name, and whether there is one.
func headerValue(block []byte, name string) (value []byte, found bool) {
	for line := range bytes.Lines(block) {
		if rest, ok := bytes.CutPrefix(line, []byte(name)); ok && len(rest) > 0 && rest[0] == ':' {
			return bytes.TrimLeft(bytes.TrimSuffix(rest[1:], []byte(crlf)), " "), true
		}
	}
	return nil, false
}

// withHeader returns a copy of a header block in which the first line with a name has another value.
func withHeader(block []byte, name, value string) []byte {
	changed := make([]byte, 0, len(block)+len(value))
	done := false
	for line := range bytes.Lines(block) {
		if !done && bytes.HasPrefix(line, []byte(name+":")) {
			changed = append(append(append(changed, name...), ": "...), value...)
			changed, done = append(changed, crlf...), true
			continue
		}
		changed = append(changed, line...)
	}
	return changed
}
