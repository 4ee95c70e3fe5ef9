package transformtest

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// driver is a driver of a test: a description and a function.
type driver struct {
	description transform.Description
	answer      func(tenant string, m transform.Message, a *transform.Answer) error
}

var tenant = option.Text("tenant").Required().Doc("What subjects begin with.")

func (d driver) Describe() transform.Description {
	d.description.Hooks = transform.OnPublish
	d.description.Summary = "for tests"
	d.description.Options = option.NewTable(tenant)
	return d.description
}

func (d driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	if tenant.Get(settings) == "" {
		return nil, errors.New("no tenant")
	}
	return opened{d, tenant.Get(settings)}, nil
}

type opened struct {
	driver
	tenant string
}

func (o opened) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		if err := o.answer(o.tenant, m, a); err != nil {
			return err
		}
	}
	return nil
}

func (opened) Close(context.Context) error { return nil }

// prefixing puts a tenant in upper case before subjects.
var prefixing = driver{
	transform.Description{Name: "prefix", Reads: transform.Subject, Writes: transform.Subject, Dependence: transform.OnSubject},
	func(tenant string, m transform.Message, a *transform.Answer) error {
		subject := append(a.Scratch(len(tenant)+1+len(m.Subject)), bytes.ToUpper([]byte(tenant))...)
		subject = append(append(subject, '.'), m.Subject...)
		a.Replace(transform.Change{}.WithSubject(subject))
		return nil
	},
}

// reading looks at payloads: it cuts, splits, drops and rejects.
var reading = driver{
	transform.Description{
		Name: "reading", Reads: transform.Payload, Writes: transform.Payload | transform.Header, Expansion: 2,
	},
	func(_ string, m transform.Message, a *transform.Answer) error {
		first, second, split := bytes.Cut(m.Payload, []byte("|"))
		switch {
		case split:
			a.Replace(transform.Change{}.WithPayload(first), transform.Change{}.WithPayload(second).WithHeader(nil))
		case len(m.Payload) == 0:
			a.Drop()
		case bytes.HasPrefix(m.Payload, []byte("no")):
			a.Reject("no is not an answer")
		default:
			a.Keep()
		}
		return nil
	},
}

var errOnPurpose = errors.New("on purpose")

// failing fails at every message that wants it.
var failing = driver{
	transform.Description{Name: "failing", Reads: transform.Payload},
	func(_ string, m transform.Message, a *transform.Answer) error {
		if string(m.Payload) == "fail" {
			return errOnPurpose
		}
		a.Keep()
		return nil
	},
}

const settings = `{"tenant": "acme"}`

var invalid = map[string]string{"no tenant": `{}`, "empty": `{"tenant": ""}`, "unknown": `{"tenant": "a", "other": 1}`}

func message(subject, payload string) transform.Message {
	return transform.Message{Subject: []byte(subject), Payload: []byte(payload)}
}

func TestPrefixing(t *testing.T) {
	Run(t, Suite{Driver: prefixing, Settings: settings, Invalid: invalid, Cases: []Case{
		{Name: "one", Message: message("orders.new", "x"), Want: []Want{
			{Verdict: transform.Replaced, Messages: []transform.Message{message("ACME.orders.new", "x")}},
		}},
		{Name: "another", Message: message("a", ""), Want: []Want{
			{Verdict: transform.Replaced, Messages: []transform.Message{message("ACME.a", "")}},
		}},
	}})
}

func TestReading(t *testing.T) {
	with := transform.Message{Subject: []byte("s"), Reply: []byte("r"), Header: []byte("NATS/1.0\r\n\r\n"), Payload: []byte("a|b")}
	one, other := with, with
	one.Payload, other.Payload, other.Header = []byte("a"), []byte("b"), nil
	Run(t, Suite{Driver: reading, Settings: settings, Invalid: invalid, Cases: []Case{
		{Name: "keeps", Message: message("s", "yes"), Want: []Want{{Verdict: transform.Unchanged}}},
		{Name: "drops", Message: message("s", ""), Want: []Want{{Verdict: transform.Dropped}}},
		{Name: "rejects", Message: message("s", "no way"), Want: []Want{{Verdict: transform.Rejected, Reason: "not an answer"}}},
		{Name: "splits", Message: with, Want: []Want{{Verdict: transform.Replaced, Messages: []transform.Message{one, other}}}},
	}})
}

func TestFailing(t *testing.T) {
	Run(t, Suite{Driver: failing, Settings: settings, Cases: []Case{
		{Name: "keeps", Message: message("s", "yes"), Want: []Want{{Verdict: transform.Unchanged}}},
		{Name: "fails", Message: message("s", "fail"), Fails: true},
	}})
}

// Every answer that is not the wanted one has to be noticed.
func TestFaults(t *testing.T) {
	original := message("a", "x")
	replaced := Want{Verdict: transform.Replaced, Messages: []transform.Message{message("b", "x")}}
	change := func(subject string) transform.Change { return transform.Change{}.WithSubject([]byte(subject)) }
	for name, test := range map[string]struct {
		want   []Want
		answer func(*transform.Answer)
		faulty bool
	}{
		"replaced":         {[]Want{replaced}, func(a *transform.Answer) { a.Replace(change("b")) }, false},
		"by another":       {[]Want{replaced}, func(a *transform.Answer) { a.Replace(change("c")) }, true},
		"by two":           {[]Want{replaced}, func(a *transform.Answer) { a.Replace(change("b"), change("b")) }, true},
		"kept":             {[]Want{replaced}, func(a *transform.Answer) { a.Keep() }, true},
		"unanswered":       {[]Want{replaced}, func(*transform.Answer) {}, true},
		"shares":           {[]Want{{Verdict: transform.Dropped, Share: 1}, replaced}, func(a *transform.Answer) { a.Drop() }, true},
		"another reason":   {[]Want{{Verdict: transform.Rejected, Reason: "x"}}, func(a *transform.Answer) { a.Reject("y") }, true},
		"the reason":       {[]Want{{Verdict: transform.Rejected, Reason: "x"}}, func(a *transform.Answer) { a.Reject("for x") }, false},
		"once unexpected":  {[]Want{{Verdict: transform.Dropped}}, func(a *transform.Answer) { a.Once(); a.Drop() }, true},
		"one of several":   {[]Want{{Verdict: transform.Replaced, Once: true, Messages: []transform.Message{message("b", "x"), message("c", "x")}}}, func(a *transform.Answer) { a.Once(); a.Replace(change("c")) }, false},
		"none of several":  {[]Want{{Verdict: transform.Replaced, Once: true, Messages: []transform.Message{message("b", "x"), message("c", "x")}}}, func(a *transform.Answer) { a.Once(); a.Replace(change("d")) }, true},
		"the right shares": {[]Want{{Verdict: transform.Dropped, Share: 1}, {Verdict: transform.Unchanged, Share: transform.Whole - 1}}, func(a *transform.Answer) { a.Share(1); a.Drop(); a.Keep() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := Case{Message: original, Want: test.want}
			answer := new(transform.Answer)
			test.answer(answer)
			if mismatches := c.mismatches(answer, 0); (len(mismatches) > 0) != test.faulty {
				t.Errorf("faults %q", mismatches)
			}
		})
	}
}
