package transform_test

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

var table = option.NewTable()

func describe(change func(*transform.Description)) transform.Description {
	d := transform.Description{
		Name: "d", Hooks: transform.OnPublish, Options: table,
		Reads: transform.Subject | transform.Payload, Writes: transform.Subject | transform.Payload, Expansion: 2,
	}
	change(&d)
	return d
}

func TestDescriptions(t *testing.T) {
	subjects := func(d *transform.Description) {
		d.Dependence, d.Reads, d.Writes = transform.OnSubject, transform.Subject|transform.Account, transform.Subject
	}
	for name, test := range map[string]struct {
		change func(*transform.Description)
		valid  bool
	}{
		"good":            {func(*transform.Description) {}, true},
		"subject":         {subjects, true},
		"no name":         {func(d *transform.Description) { d.Name = "" }, false},
		"no options":      {func(d *transform.Description) { d.Options = nil }, true},
		"no hook":         {func(d *transform.Description) { d.Hooks = 0 }, false},
		"unknown hook":    {func(d *transform.Description) { d.Hooks = 1 << 7 }, false},
		"reads sender":    {func(d *transform.Description) { d.Reads |= transform.Publisher }, true},
		"writes sender":   {func(d *transform.Description) { d.Writes = transform.Publisher }, false},
		"subject, sender": {func(d *transform.Description) { subjects(d); d.Reads |= transform.Publisher }, false},
		"writes account":  {func(d *transform.Description) { d.Writes = transform.Account }, false},
		"expands by much": {func(d *transform.Description) { d.Expansion = transform.MaxExpansion + 1 }, false},
		"shrinks":         {func(d *transform.Description) { d.Expansion = -1 }, false},
		"unknown":         {func(d *transform.Description) { d.Dependence = 9 }, false},
		"subject, reads":  {func(d *transform.Description) { subjects(d); d.Reads |= transform.Payload }, false},
		"subject, writes": {func(d *transform.Description) { subjects(d); d.Writes |= transform.Header }, false},
		"subject, state":  {func(d *transform.Description) { subjects(d); d.State = transform.Stateful }, false},
		"subject, effect": {func(d *transform.Description) { subjects(d); d.Effects = true }, false},
	} {
		d := describe(test.change)
		if err := d.Validate(); (err == nil) != test.valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func subject(name string) transform.Change { return transform.Change{}.WithSubject([]byte(name)) }

// What goes beyond the description is voided, and nothing else.
func TestChecks(t *testing.T) {
	drawn := func(d *transform.Description) {
		d.Dependence, d.Reads, d.Writes = transform.OnSubjectAndRandom, transform.Subject, transform.Subject
	}
	message := func(*transform.Description) {}
	for name, test := range map[string]struct {
		change func(*transform.Description)
		answer func(*transform.Answer) // to the second of three messages
		want   error
	}{
		"good":          {message, func(a *transform.Answer) { a.Replace(subject("a"), subject("b")) }, nil},
		"three":         {message, func(a *transform.Answer) { a.Replace(subject("a"), subject("b"), subject("c")) }, transform.ErrExpansion},
		"header":        {message, func(a *transform.Answer) { a.Replace(transform.Change{}.WithHeader(nil)) }, transform.ErrUndeclared},
		"shares":        {message, func(a *transform.Answer) { a.Share(1); a.Keep(); a.Drop() }, transform.ErrAlternative},
		"once":          {message, func(a *transform.Answer) { a.Once(); a.Keep() }, transform.ErrAlternative},
		"drawn":         {drawn, func(a *transform.Answer) { a.Share(1); a.Keep(); a.Once(); a.Drop() }, nil},
		"negative":      {drawn, func(a *transform.Answer) { a.Share(-1); a.Keep(); a.Drop() }, transform.ErrShares},
		"too much":      {drawn, func(a *transform.Answer) { a.Share(transform.Whole - 1); a.Keep(); a.Share(2); a.Drop() }, transform.ErrShares},
		"once too many": {message, func(a *transform.Answer) { a.Keep(); a.Keep() }, transform.ErrTooMany},
		"not at all":    {message, func(*transform.Answer) {}, transform.ErrUnanswered},
	} {
		t.Run(name, func(t *testing.T) {
			a := new(transform.Answer)
			a.Keep()
			test.answer(a)
			a.Drop()
			d := describe(test.change)
			if err := d.Check(a, 3); !errors.Is(err, test.want) {
				t.Fatalf("error %v, want %v", err, test.want)
			}
			switch test.want {
			case transform.ErrTooMany:
				if a.Answered() != 0 {
					t.Error("nobody knows which answer is whose")
				}
			case transform.ErrUnanswered:
				if a.Answered() != 2 || a.Result(2, 0).Verdict != transform.Unanswered {
					t.Error("the third message is answered")
				}
			default:
				if a.Result(0, 0).Verdict != transform.Unchanged || a.Result(2, 0).Verdict != transform.Dropped {
					t.Error("the neighbours' answers are lost")
				}
				if voided := a.Result(1, 0).Verdict == transform.Unanswered; voided != (test.want != nil) {
					t.Errorf("voided: %v", voided)
				}
			}
		})
	}
}

// What is cut off in the middle of its alternatives is not answered.
func TestHalfAnswered(t *testing.T) {
	a := new(transform.Answer)
	a.Keep()
	a.Share(5)
	a.Drop()
	if a.Answered() != 1 || a.Alternatives(1) != 0 {
		t.Errorf("%d answered, %d alternatives", a.Answered(), a.Alternatives(1))
	}
}

func TestChanges(t *testing.T) {
	original := transform.Message{Subject: []byte("s"), Reply: []byte("r"), Header: []byte("h"), Payload: []byte("p")}
	a := new(transform.Answer)
	a.Replace(
		transform.Change{},
		transform.Change{}.WithSubject([]byte("S")).WithReply(nil),
		transform.Change{}.WithHeader([]byte("H")).WithPayload([]byte{}),
	)
	r := a.Result(0, 0)
	want := []string{"s r h p", "S  h p", "s r H "}
	for i := range r.Messages {
		m := r.Message(i, original)
		if got := string(m.Subject) + " " + string(m.Reply) + " " + string(m.Header) + " " + string(m.Payload); got != want[i] {
			t.Errorf("message %d: %q, want %q", i, got, want[i])
		}
	}
	a.Reset()
	a.Replace()
	if a.Result(0, 0).Verdict != transform.Dropped {
		t.Error("replaced by nothing is not dropped")
	}
}

// Alter is Replace with one change, whatever that changes.
func TestAlter(t *testing.T) {
	original := transform.Message{Subject: []byte("s"), Reply: []byte("r"), Header: []byte("h"), Payload: []byte("p")}
	other := transform.Message{Subject: []byte("S"), Header: []byte("H"), Payload: []byte("P")}
	for parts := range transform.Parts(1 << 5) {
		a := new(transform.Answer)
		a.Alter(parts, &other)
		a.Replace(transform.ChangeOf(parts, &other))
		altered, replaced := a.Result(0, 0), a.Result(1, 0)
		if altered.Verdict != transform.Replaced || altered.Messages != 1 || altered.Changes(0) != replaced.Changes(0) ||
			!reflect.DeepEqual(altered.Message(0, original), replaced.Message(0, original)) {
			t.Errorf("%s: %+v, want %+v", parts, altered.Message(0, original), replaced.Message(0, original))
		}
	}
}

// Several pieces of scratch memory of one message are apart, whatever their size.
func TestScratch(t *testing.T) {
	a := new(transform.Answer)
	for range 3 {
		var pieces [][]byte
		for i, n := range []int{3, 200, 0, 5000, 7} {
			piece := a.Scratch(n)
			for range n {
				piece = append(piece, byte(i))
			}
			pieces = append(pieces, piece)
		}
		for i, piece := range pieces {
			for _, b := range piece {
				if b != byte(i) {
					t.Fatalf("piece %d was overwritten by piece %d", i, b)
				}
			}
		}
		a.Keep()
	}
}

// upper answers without memory of its own.
type upper struct{}

func (upper) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for i := range b.Messages {
		s := append(append(a.Scratch(64), "UP."...), b.Messages[i].Subject...)
		a.Replace(transform.Change{}.WithSubject(s))
	}
	return nil
}

func (upper) Close(context.Context) error { return nil }

func TestAnsweringAllocatesNothing(t *testing.T) {
	var transformer transform.Transformer = upper{}
	batch := &transform.Batch{Messages: make([]transform.Message, 64)}
	for i := range batch.Messages {
		batch.Messages[i].Subject = []byte("orders.new")
	}
	answer := new(transform.Answer)
	d := describe(func(*transform.Description) {})
	ask := func() {
		answer.Reset()
		if err := transformer.Transform(context.Background(), batch, answer); err != nil {
			t.Fatal(err)
		}
		if err := d.Check(answer, len(batch.Messages)); err != nil {
			t.Fatal(err)
		}
		for i := range batch.Messages {
			if r := answer.Result(i, 0); string(r.Message(0, batch.Messages[i]).Subject) != "UP.orders.new" {
				t.Fatal("wrong answer")
			}
		}
	}
	ask()
	if n := testing.AllocsPerRun(100, ask); n > 0 {
		t.Errorf("%v allocations per batch", n)
	}
}

func TestNames(t *testing.T) {
	for _, name := range transform.HookNames() {
		if hook, ok := transform.HookNamed(name); !ok || hook.String() != name {
			t.Errorf("hook %s is %s", name, hook)
		}
	}
	if _, ok := transform.HookNamed("nowhere"); ok {
		t.Error("there is a hook nowhere")
	}
	if got := (transform.Subject | transform.Payload).String(); got != "subject+payload" {
		t.Error(got)
	}
}
