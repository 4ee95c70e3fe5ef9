package transformtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/internal/testreport"
	"github.com/trellismq/trellis/sdk/transform"
)

// Suite describes a driver and its expected results.
type Suite struct {
	Driver transform.Driver
	// Settings are valid settings, as a JSON object. Secrets in them should have at least eight characters, so that the
	// kit can detect leaks.
	Settings string
	// Invalid maps a description of an error to settings that the driver must refuse.
	Invalid map[string]string
	// Cases should hold at least one message for each verdict that the driver can give.
	Cases []Case

	failures *testreport.Failures // set by Run
}

// Case is a message and its expected result.
type Case struct {
	Name string
	// Account defaults to "A", Connection to [auth.Standard], and Subscriber to "u".
	Account    string
	Connection auth.ConnectionType
	Subscriber string
	// Publisher is nil for an unknown one.
	Publisher *transform.Identity
	Message   transform.Message
	// Want lists the expected alternatives. There is exactly one, unless the driver declares
	// [transform.OnSubjectAndRandom].
	Want []Want
	// Fails is set when the driver should return an error instead.
	Fails bool
}

// Want is one expected alternative of a result.
type Want struct {
	Verdict transform.Verdict
	Share   int // 0: [transform.Whole]
	Once    bool
	// Messages are the expected replacements, with all their parts. If Once is set, a single replacement that equals
	// any one of them also passes.
	Messages []transform.Message
	// Reason is text that the reason of a Rejected verdict must contain.
	Reason string
	// Publications are the messages that the driver should publish, in order.
	Publications []transform.Publication
}

// Run runs the kit. A wrong case is reported by the first check that finds it, with the driver's log.
func Run(t *testing.T, s Suite) {
	s.failures = new(testreport.Failures)
	if !t.Run("describes itself", s.checkDescription) && !s.opens(t) {
		return // every other check would report the same error
	}
	t.Run("refuses wrong settings", s.checkInvalidSettings)
	for _, c := range s.Cases {
		t.Run(c.Name, func(t *testing.T) { s.checkCase(t, c) })
	}
	t.Run("answers batches in order", s.checkBatches)
	t.Run("depends on what it says", s.checkDependence)
	t.Run("is asked by many", s.checkConcurrency)
	t.Run("lives beside its next generation", s.checkGenerations)
	t.Run("returns when the context ends", s.checkCancellation)
	t.Run("leaves nothing behind", s.checkGoroutineLeaks)
}

// opens reports whether the driver accepts the suite's settings.
func (s *Suite) opens(t *testing.T) bool {
	opened, err := open(t, s.Driver, s.Settings, new(conformance.Host))
	if err == nil {
		closeDriver(t, opened)
	}
	return err == nil
}

// Open opens a transformer for a test, to be closed when the test ends. If the test fails, it shows the driver's log.
func Open(t testing.TB, driver transform.Driver, settings string) (transform.Transformer, *conformance.Host) {
	t.Helper()
	return openShowingLog(t, driver, settings, testreport.OnFailure)
}

func openShowingLog(
	t testing.TB, driver transform.Driver, settings string, when testreport.When,
) (transform.Transformer, *conformance.Host) {
	t.Helper()
	h := new(conformance.Host)
	opened, err := open(t, driver, settings, testreport.ShowLog(t, h, when))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { closeDriver(t, opened) })
	return opened, h
}

func open(t testing.TB, driver transform.Driver, text string, h host.Host) (transform.Transformer, error) {
	t.Helper()
	settings, err := conformance.Settings(t, driver.Describe().Options, text)
	if err != nil {
		return nil, err
	}
	opened, err := driver.Open(context.Background(), settings, h)
	if err == nil && opened == nil {
		t.Fatal("the driver's Open returned neither a Transformer nor an error")
	}
	return opened, err
}

func closeDriver(t testing.TB, opened transform.Transformer) {
	t.Helper()
	if err := opened.Close(context.Background()); err != nil {
		t.Errorf("close: %v", err)
	}
}

// batch returns the cases' messages as the broker would pass them to the driver. All cases must have the same account,
// connection type, subscriber and publisher.
func (s *Suite) batch(cases ...Case) *transform.Batch {
	d := s.Driver.Describe()
	b := &transform.Batch{Hook: firstHook(d.Hooks)}
	if d.Reads&transform.Account != 0 {
		b.Account = cmp.Or(cases[0].Account, "A")
	}
	if d.Reads&transform.Connection != 0 {
		b.Connection = cmp.Or(cases[0].Connection, auth.Standard)
	}
	if d.Reads&transform.Subscriber != 0 {
		b.Subscriber = cmp.Or(cases[0].Subscriber, "u")
	}
	if d.Reads&transform.Publisher != 0 {
		b.Publisher = cases[0].Publisher
	}
	for _, c := range cases {
		b.Messages = append(b.Messages, copied(c.Message).Only(d.Reads))
	}
	return b
}

func firstHook(hooks transform.Hooks) transform.Hooks { return hooks & -hooks }

// copied returns a deep copy of m.
func copied(m transform.Message) transform.Message {
	return transform.Message{
		Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply),
		Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload),
	}
}

// runBatch passes a batch to a transformer, and checks the answer against the driver's description.
func (s *Suite) runBatch(ctx context.Context, t transform.Transformer, b *transform.Batch) (*transform.Answer, error) {
	answer := new(transform.Answer)
	err := t.Transform(ctx, b, answer)
	d := s.Driver.Describe()
	if mismatch := d.Check(answer, len(b.Messages)); err == nil {
		err = mismatch
	}
	return answer, err
}

// mismatches lists the ways in which the result for message i of a batch differs from the case.
func (c *Case) mismatches(answer *transform.Answer, i int) []string {
	if n := answer.Alternatives(i); n != len(c.Want) {
		return []string{fmt.Sprintf("%d alternatives, want %d", n, len(c.Want))}
	}
	var mismatches []string
	for j := range c.Want {
		r := answer.Result(i, j)
		switch mismatch := cmp.Or(c.mismatch(r, &c.Want[j]), publicationMismatch(r.Publications(), &c.Want[j])); {
		case mismatch == "":
		case len(c.Want) == 1:
			mismatches = append(mismatches, mismatch)
		default:
			mismatches = append(mismatches, fmt.Sprintf("alternative %d: %s", j, mismatch))
		}
	}
	return mismatches
}

func (c *Case) mismatch(r transform.Result, w *Want) string {
	switch {
	case r.Verdict != w.Verdict:
		return fmt.Sprintf("%s, want %s", r.Verdict, w.Verdict)
	case r.Share != cmp.Or(w.Share, transform.Whole) || r.Once != w.Once:
		return fmt.Sprintf("share %d, once %t, want %d and %t",
			r.Share, r.Once, cmp.Or(w.Share, transform.Whole), w.Once)
	case r.Verdict == transform.Rejected && !strings.Contains(string(r.Reason()), w.Reason):
		return fmt.Sprintf("reason %q, want %q in it", r.Reason(), w.Reason)
	case r.Verdict != transform.Replaced:
		return ""
	}
	var got []transform.Message
	for n := range r.Messages {
		got = append(got, r.Message(n, c.Message))
	}
	isGot := func(m transform.Message) bool { return len(differences(m, got[0])) == 0 }
	if r.Once && len(got) == 1 && slices.ContainsFunc(w.Messages, isGot) {
		return ""
	}
	if len(got) != len(w.Messages) {
		return fmt.Sprintf("it becomes %d messages, want %d", len(got), len(w.Messages))
	}
	var all []string
	for n := range got {
		for _, difference := range differences(got[n], w.Messages[n]) {
			if len(got) > 1 {
				difference = fmt.Sprintf("message %d: %s", n+1, difference)
			}
			all = append(all, difference)
		}
	}
	return strings.Join(all, "; ")
}

func publicationMismatch(got []transform.Publication, w *Want) string {
	gotText, wantText := describePublications(got), describePublications(w.Publications)
	if gotText == wantText {
		return ""
	}
	return fmt.Sprintf("it publishes %s, want %s", gotText, wantText)
}

// describePublications writes publications with the names that a file of cases has for their parts.
func describePublications(all []transform.Publication) string {
	if len(all) == 0 {
		return "nothing"
	}
	var texts []string
	for _, p := range all {
		text := fmt.Sprintf(`{"subject": %q`, p.Subject)
		if len(p.Header) > 0 {
			text += fmt.Sprintf(`, "header": %q`, p.Header)
		}
		text += fmt.Sprintf(`, "payload": %q`, p.Payload)
		if p.QoS > 0 {
			text += fmt.Sprintf(`, "qos": %d`, p.QoS)
		}
		if p.Retain {
			text += `, "retain": true`
		}
		texts = append(texts, text+"}")
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// differences describes each part in which two messages differ.
func differences(got, want transform.Message) (all []string) {
	compare := func(part string, got, want []byte) {
		if !bytes.Equal(got, want) {
			all = append(all, fmt.Sprintf("the %s is %q, want %q", part, got, want))
		}
	}
	compare("subject", got.Subject, want.Subject)
	compare("reply", got.Reply, want.Reply)
	compare("header", got.Header, want.Header)
	compare("payload", got.Payload, want.Payload)
	return all
}
