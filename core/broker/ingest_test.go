package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/transform"
)

// stream is a stream of a test: it keeps what it takes, and answers who asks for that.
type stream struct {
	t       *testing.T
	broker  *broker.Broker
	service *broker.Service
	waiting []transform.Message
	records []string
	taken   chan string // a line for each batch
}

// newStream makes a stream of subjects that begin with s.
func newStream(t *testing.T, b *broker.Broker) *stream {
	t.Helper()
	s := &stream{t: t, broker: b, taken: make(chan string, 100)}
	var err error
	s.service, err = b.NewService(broker.ServiceOptions{Handle: s.handle, Drained: s.drained})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.service.Close)
	if err := s.service.Subscribe("", "s.>", ""); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *stream) handle(m *broker.Message) {
	s.waiting = append(s.waiting, transform.Message{Subject: slices.Clone(m.Subject), Reply: slices.Clone(m.Reply), Payload: slices.Clone(m.Payload)})
}

// drained takes what came together.
func (s *stream) drained() {
	err := s.broker.Ingest("", s.waiting, func(n int, became broker.Ingested) {
		for _, m := range became.Messages {
			s.records = append(s.records, fmt.Sprintf("%s=%s", m.Subject, m.Payload))
		}
		answer := fmt.Sprintf("%d stored", len(s.records))
		if became.By != "" {
			answer = fmt.Sprintf("refused by %s: %s", became.By, became.Reason)
		}
		if reply := s.waiting[n].Reply; len(reply) > 0 {
			if err := s.service.Publish("", string(reply), "", nil, []byte(answer)); err != nil {
				s.t.Error(err)
			}
		}
	})
	if err != nil {
		s.t.Error(err)
	}
	s.waiting = s.waiting[:0]
	s.taken <- strings.Join(s.records, " ")
}

// await returns what the stream holds once that has a record.
func (s *stream) await(record string) string {
	for {
		select {
		case records := <-s.taken:
			if strings.Contains(records, record) {
				return records
			}
		case <-s.t.Context().Done():
			s.t.Fatalf("%s never came", record)
		}
	}
}

func TestIngest(t *testing.T) {
	t.Parallel()
	screen := &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		switch string(m.Payload) {
		case "no":
			a.Reject("not here")
		case "drop":
			a.Drop()
		case "two":
			a.Replace(withPayload("1"), to("s.other"))
		default:
			a.Keep()
		}
		return nil
	}}
	for name, timeout := range map[string]bool{"in place": false, "waited for": true} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			s := newStream(t, b)
			p := plugIn(t, b, 1)
			p.say("SUB r.* 1\r\nPUB s.0 2\r\nno\r\n")
			s.await("s.0=no") // nothing is configured
			stage := at(transform.OnIngest, stage("s", screen))
			if timeout {
				stage.Timeout = patience
			}
			b.SetTransforms([]passage.Stage{stage}, func() {})
			p.say("PUB s.1 r.1 2\r\nno\r\nPUB s.2 r.2 3\r\ntwo\r\nPUB s.3 4\r\ndrop\r\nPUB s.4 r.4 4\r\nlast\r\n")
			if got, want := s.await("s.4"), "s.0=no s.2=1 s.other=two s.4=last"; got != want {
				t.Errorf("the stream holds %q, want %q", got, want)
			}
			got := string(p.wait(t, "three answers", func(b []byte) bool { return strings.Contains(string(b), "4 stored") }))
			for _, want := range []string{"MSG r.1 1 25\r\nrefused by test: not here\r\n", "MSG r.2 1 8\r\n3 stored\r\n"} {
				if !strings.Contains(got, want) {
					t.Errorf("got %q, want %q in it", got, want)
				}
			}
		})
	}
}

// What depends on the subject is asked once, and nothing is paid where nothing stands.
func TestIngestRemembers(t *testing.T) {
	b := newBroker(t)
	batch := []transform.Message{{Subject: []byte("s.1")}, {Subject: []byte("s.1")}}
	ingest := func() {
		if err := b.Ingest("", batch, func(int, broker.Ingested) {}); err != nil {
			t.Fatal(err)
		}
	}
	if n := testing.AllocsPerRun(100, ingest); n > 0 && !raceEnabled {
		t.Errorf("%v allocations without transformers", n)
	}
	f := &transformer{answer: moving}
	s := at(transform.OnIngest, stage("s", f))
	s.Dependence = transform.OnSubject
	b.SetTransforms([]passage.Stage{s}, func() {})
	ingest()
	ingest()
	if n := f.asked.Load(); n != 1 {
		t.Errorf("asked %d times about one subject", n)
	}
	if err := b.Ingest("nowhere", batch, nil); err == nil {
		t.Error("ingested in an account that does not exist")
	}
}
