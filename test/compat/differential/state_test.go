package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// republishPrefix begins the subjects on which streams republish.
const republishPrefix = "republished"

// observedSubjects carry the messages that servers send unasked. API audits are left out because polling causes them.
var observedSubjects = []string{
	"$JS.EVENT.ADVISORY.STREAM.>", "$JS.EVENT.ADVISORY.CONSUMER.>", republishPrefix + ".>",
}

// copyConsumer matches advisories about the consumers of mirrors and sources, which have random names and are replaced
// by timers.
var copyConsumer = regexp.MustCompile(`\.JS_(MIRROR|SRC)_`)

// state is what the servers agreed on after the last step. Operations choose their arguments from it.
type state struct {
	streams map[string]*streamState
	// copied is the last origin sequence known to be in a copy, by the names of copy and origin.
	copied map[[2]string]uint64

	restarts int
	// corrupted are the consumers, as "<stream>.<consumer>", whose counts nats-server has got wrong.
	corrupted map[string]bool
}

type streamState struct {
	Config streamConfig
	State  struct {
		FirstSeq uint64 `json:"first_seq"`
		LastSeq  uint64 `json:"last_seq"`
		Messages uint64
	}
	config    object // all fields
	consumers map[string]*consumerState
	messages  map[uint64]storedMessage // by sequence
	removed   uint64                   // how many messages the last step removed
}

type storedMessage struct {
	Subject string
	Hdrs    map[string]string
}

func (m storedMessage) matches(filters []string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(filter, m.Subject) })
}

type streamConfig struct {
	Name, Storage, Retention string
	Sealed                   bool
	Mirror                   *link
	Sources                  []link
}

// A link is the mirror or one of the sources of a stream.
type link struct {
	Name       string
	StartSeq   uint64                 `json:"opt_start_seq"`
	Filter     string                 `json:"filter_subject"`
	Transforms []struct{ Src string } `json:"subject_transforms"`
}

type consumerState struct {
	Name   string
	Config struct {
		AckPolicy      string   `json:"ack_policy"`
		DeliverSubject string   `json:"deliver_subject"`
		MaxAckPending  int      `json:"max_ack_pending"`
		PriorityGroups []string `json:"priority_groups"`
	}
	NumAckPending int `json:"num_ack_pending"`
	NumPending    int `json:"num_pending"`
	Paused        bool
	Delivered     struct {
		ConsumerSeq uint64 `json:"consumer_seq"`
	}
	config object // all fields
}

func (c streamConfig) links() []link {
	if c.Mirror != nil {
		return []link{*c.Mirror}
	}
	return c.Sources
}

// converge waits until every server has finished the work that the last step caused and all are in the same state.
// Equal states alone would not show that: all servers might still be copying.
func (r *run) converge() {
	before := r.state.streams
	r.state.streams = r.listStreams()
	if r.awaitCopies() {
		r.state.streams = r.listStreams()
	}
	requests := []request{api("account info", "INFO", nil)}
	names := slices.Sorted(maps.Keys(r.state.streams))
	for _, name := range names {
		r.compareContents(r.state.streams[name], before[name])
		requests = append(requests, api("consumer list", "CONSUMER.LIST."+name, nil))
	}
	responses := r.agreeOnConsumers(requests)
	for i, name := range names {
		r.state.streams[name].consumers = make(map[string]*consumerState)
		for _, info := range list(responses[1+i], "body", "consumers") {
			c := convert[consumerState](info)
			c.config = convert[object](field(info, "config"))
			r.state.streams[name].consumers[c.Name] = &c
		}
	}
	r.compareObserved()
}

// agreeOnConsumers is agree for lists of consumers. A consumer whose counts nats-server has got wrong is deleted,
// because they would affect its deliveries from then on.
func (r *run) agreeOnConsumers(requests []request) []any {
	for attempt := 0; ; attempt++ {
		r.state.corrupted = make(map[string]bool)
		responses := r.agree(r.account, requests...)
		if len(r.state.corrupted) == 0 {
			return responses
		}
		if attempt < 3 { // it counts in the background
			continue
		}
		if attempt > 10 {
			r.fail(fmt.Errorf("deleting them does not end the wrong counts of %v", r.state.corrupted))
		}
		for path := range r.state.corrupted {
			r.send(r.account, api("consumer delete", "CONSUMER.DELETE."+path, nil))
		}
	}
}

func (r *run) listStreams() map[string]*streamState {
	streams := make(map[string]*streamState)
	for _, info := range list(r.agree(r.account, api("stream list", "STREAM.LIST", nil))[0], "body", "streams") {
		s := convert[streamState](info)
		s.config = convert[object](field(info, "config"))
		streams[s.Config.Name] = &s
	}
	return streams
}

// compareContents compares the subjects and gaps of a stream and the messages that it did not have before.
func (r *run) compareContents(s, before *streamState) {
	s.messages = make(map[uint64]storedMessage)
	next := max(s.State.FirstSeq, 1)
	if before != nil {
		if s.messages = before.messages; s.State == before.State {
			return
		}
		next = max(next, before.State.LastSeq+1)
		s.removed = before.State.Messages + s.State.LastSeq - before.State.LastSeq - s.State.Messages
	}
	details := object{"deleted_details": true, "subjects_filter": ">"}
	requests := []request{api("stream info", "STREAM.INFO."+s.Config.Name, details)}
	for seq := next; seq <= s.State.LastSeq; seq++ {
		requests = append(requests, api("message get", "STREAM.MSG.GET."+s.Config.Name, object{"seq": seq}))
	}
	responses := r.agree(r.account, requests...)
	for _, response := range responses[1:] {
		if m := field(response, "body", "message"); m != missing {
			s.messages[number(m, "seq")] = convert[storedMessage](m)
		}
	}
	maps.DeleteFunc(s.messages, func(seq uint64, _ storedMessage) bool { return seq < s.State.FirstSeq })
	for _, seq := range list(responses[0], "body", "state", "deleted") {
		delete(s.messages, number(seq))
	}
}

// awaitCopies waits until each mirror and source has the last message that its origin has for it, and reports whether
// there was a new one. Streams are visited in the order of streamNames, which puts origins first.
func (r *run) awaitCopies() (waited bool) {
	copied := make(map[[2]string]uint64)
	for _, name := range streamNames {
		s := r.state.streams[name]
		if s == nil {
			continue
		}
		for _, l := range s.Config.links() {
			key := [2]string{name, l.Name}
			copied[key] = r.state.copied[key]
			last := r.lastMatch(l)
			if last <= copied[key] || last < l.StartSeq {
				continue
			}
			for _, target := range r.targets {
				r.eventually(func() error {
					if at := r.position(target, s.Config, l); at < last {
						return fmt.Errorf("%s: %s has copied %s up to %d, not %d", target.name, name, l.Name, at, last)
					}
					return nil
				})
			}
			copied[key], waited = last, true
		}
	}
	r.state.copied = copied
	return waited
}

// lastMatch returns the sequence of the origin's last message that a link selects, or 0.
func (r *run) lastMatch(l link) (last uint64) {
	filters := []string{l.Filter}
	if len(l.Transforms) > 0 {
		filters = nil
		for _, transform := range l.Transforms {
			filters = append(filters, transform.Src)
		}
	}
	for _, filter := range filters {
		if filter == "" {
			filter = ">"
		}
		get := api("message get", "STREAM.MSG.GET."+l.Name, object{"last_by_subj": filter})
		for _, target := range r.targets { // one wrong answer must not end the wait early
			last = max(last, number(r.exchange(target, r.account, get)[0], "body", "message", "seq"))
		}
	}
	return last
}

// position returns the origin sequence of the last message that one server has copied over a link, or 0.
func (r *run) position(target *target, c streamConfig, l link) uint64 {
	info := r.exchange(target, r.account, api("stream info", "STREAM.INFO."+c.Name, nil))[0]
	last := number(info, "body", "state", "last_seq")
	if c.Mirror != nil {
		return last
	}
	for seq := last; seq >= max(number(info, "body", "state", "first_seq"), 1); seq-- {
		got := r.exchange(target, r.account, api("message get", "STREAM.MSG.GET."+c.Name, object{"seq": seq}))[0]
		source := strings.Fields(fmt.Sprint(field(got, "body", "message", "hdrs", "Nats-Stream-Source")))
		if len(source) > 1 && source[0] == l.Name {
			position, _ := strconv.ParseUint(source[1], 10, 64)
			return position
		}
	}
	return 0
}

// compareObserved waits until all servers have sent the same advisories and republished messages, in any order.
func (r *run) compareObserved() {
	r.eventually(func() error {
		for _, target := range r.targets {
			c := r.client(target, r.account)
			r.check(target, c.sendAndFlush(""))
			for _, subject := range observedSubjects {
				for _, m := range c.received[subject] {
					if !copyConsumer.MatchString(m.subject) {
						target.observed[m.subject+" "+encode(normalizeMessage(m))]++
					}
				}
			}
			clear(c.received)
		}
		var errs []error
		for _, target := range r.targets[1:] {
			counts := both(pair[map[string]int]{target.observed, r.targets[0].observed}, func(m map[string]int) any {
				o := make(object, len(m))
				for text, n := range m {
					o[text] = n
				}
				return o
			})
			for _, d := range r.unlisted("count of unasked message", counts) {
				errs = append(errs, fmt.Errorf("%s (%s)", d, target.name))
			}
		}
		return errors.Join(errs...)
	})
}

// object is a JSON object.
type object = map[string]any

// convert copies decoded JSON into a value of another type.
func convert[T any](value any) (converted T) {
	decoder := json.NewDecoder(strings.NewReader(encode(value)))
	decoder.UseNumber()
	if err := decoder.Decode(&converted); err != nil {
		panic(err)
	}
	return converted
}

// list returns the list at a path, or nil.
func list(value any, path ...string) []any {
	elements, _ := field(value, path...).([]any)
	return elements
}

// number returns the unsigned number at a path, or 0.
func number(value any, path ...string) uint64 {
	n, _ := strconv.ParseUint(fmt.Sprint(field(value, path...)), 10, 64)
	return n
}

// api returns a request to the JetStream API. The subject is given without its prefix; a nil body is empty.
func api(operation, subject string, body object) request {
	r := request{operation: operation, subject: apiPrefix + subject}
	if body != nil {
		r.body = encode(body)
	}
	return r
}

const apiPrefix = "$JS.API."
