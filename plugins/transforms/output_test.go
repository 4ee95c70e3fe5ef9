package transforms

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// invalidOutputs maps a payload for the fake driver to the reason why its output is refused.
var invalidOutputs = map[string]string{
	"to in.New Zealand":                      "invalid subject",
	"to in.a\tb":                             "invalid subject",
	"to in.a\r\nPING":                        "invalid subject",
	"to in.a\nb":                             "invalid subject",
	"to in.a\x00":                            "invalid subject",
	"to in.\xff":                             "invalid subject",
	"to ":                                    "invalid subject",
	"to in.>":                                "invalid subject",
	"to in." + strings.Repeat("x", 4094):     "invalid subject",
	"reply a b":                              "invalid subject",
	"reply a\r\nb":                           "invalid subject",
	"reply a.*":                              "invalid subject",
	"header NATS/1.0\r\nA: b\nC: d\r\n\r\n":  "invalid header",
	"header NATS/1.0\r\nA: b\r\n\r\n\r\n":    "invalid header",
	"header NATS/1.0\r\nno colon\r\n\r\n":    "invalid header",
	"header NATS/1.0\r\nA b: c\r\n\r\n":      "invalid header",
	"header NATS/1.0junk\r\nA: b\r\n\r\n":    "invalid header",
	"header NATS/1.0\r\n: nameless\r\n\r\n":  "invalid header",
	"header NATS/1.0\r\nA: \x00 nul\r\n\r\n": "invalid header",
}

func TestInvalidOutputIsRejectedWithItsCause(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			s := newSetting(t, newFake("fake"))
			s.use(`driver: fake, subjects: "in.>", on: ` + hook)
			nc, errs := s.client()
			sub := natsgo.Subscribe(t, nc, ">")
			for payload, reason := range invalidOutputs {
				natsgo.Publish(t, nc, "in.x", payload)
				natsgo.Publish(t, nc, "in.x", "to in.Ω")
				natsgo.Expect(t, sub, "in.Ω", "to in.Ω")
				if err := natsgo.Await(t, "an error", errs); !strings.HasSuffix(err.Error(), "by t1: "+reason) {
					t.Errorf("%.40q: %v, want %s", payload, err, reason)
				}
			}
			kept, err := s.transforms.Quarantine("t1")
			if err != nil || len(kept) != len(invalidOutputs) {
				t.Fatalf("%d messages in quarantine, %v; want %d", len(kept), err, len(invalidOutputs))
			}
			for _, q := range kept {
				if want := invalidOutputs[string(q.Payload)]; !strings.Contains(q.Reason, want) {
					t.Errorf("%.40q is quarantined for %q, want %s", q.Payload, q.Reason, want)
				}
			}
		})
	}
}

func TestInvalidOutputDoesNotReachStreams(t *testing.T) {
	t.Parallel()
	driver := newFake("fake")
	driver.description.Hooks = transform.OnIngest
	s := newSetting(t, driver)
	s.use(`driver: fake, subjects: "in.>", on: ingest`)
	var batch []transform.Message
	for payload := range invalidOutputs {
		batch = append(batch, transform.Message{Subject: []byte("in.x"), Payload: []byte(payload)})
	}
	err := s.broker.Ingest("$G", batch, func(n int, became broker.Ingested) {
		if want := invalidOutputs[string(batch[n].Payload)]; len(became.Messages) > 0 || became.Reason != want {
			t.Errorf("%.40q became %d messages, reason %q, want %s",
				batch[n].Payload, len(became.Messages), became.Reason, want)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRepeatedOutputInABatchGetsTheSameVerdict(t *testing.T) {
	t.Parallel()
	driver := newFake("fake")
	driver.description.Hooks = transform.OnIngest
	s := newSetting(t, driver)
	s.use(`driver: fake, subjects: "in.>", on: ingest`)
	const subject, header = "to in.a", "header NATS/1.0\r\nA: b\r\n\r\n"
	for invalid := range invalidOutputs {
		payloads := []string{invalid, subject, header, invalid, invalid, subject, header}
		var batch []transform.Message
		for _, payload := range payloads {
			batch = append(batch, transform.Message{Subject: []byte("in.x"), Payload: []byte(payload)})
		}
		err := s.broker.Ingest("$G", batch, func(n int, became broker.Ingested) {
			if want := invalidOutputs[payloads[n]]; became.Reason != want {
				t.Errorf("message %d, %.40q: reason %q, want %q", n, payloads[n], became.Reason, want)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestInvalidSubjectOfASubjectOnlyTransform(t *testing.T) {
	t.Parallel()
	driver := newFake("fake")
	driver.description.Reads, driver.description.Writes = transform.Subject, transform.Subject
	driver.description.Dependence = transform.OnSubject
	s := newSetting(t, driver)
	s.use(`driver: fake, on: publish, subjects: in, emit: ">", config: { stamp: "a b" }`)
	nc, errs := s.client()
	natsgo.Publish(t, nc, "in", "")
	if err := natsgo.Await(t, "an error", errs); !strings.HasSuffix(err.Error(), "by t1: invalid subject") {
		t.Error(err)
	}
}
