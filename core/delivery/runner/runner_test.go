package runner_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// host has the accounts A to F.
type host map[string]*runner.Account

func (h host) Account(name string) (*runner.Account, error) {
	if h[name] == nil {
		return nil, errors.New("no such account")
	}
	return h[name], nil
}

func (host) MaxPayload() int64 { return -1 }

func (host) IsClosedSubject(string, []byte) bool { return false }

func start(t *testing.T, stages ...pipeline.Stage) (*runner.Runner, host) {
	accounts := host{}
	for name := range strings.FieldsSeq("A B C D E F") {
		accounts[name] = &runner.Account{Name: name}
	}
	r := new(runner.Runner)
	r.Init(t.Context(), accounts, new(budget.Table), quiet{})
	r.Replace(stages, func() {})
	return r, accounts
}

// quiet is a log that takes the lines about rejections.
type quiet struct{ logf.Logger }

func (quiet) Debugf(string, ...any) {}

type answering func(b *transform.Batch, m transform.Message, a *transform.Answer)

func (f answering) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		f(b, m, a)
	}
	return nil
}

func (answering) Close(context.Context) error { return nil }

// stage returns a transform of account A for the subjects of a pattern.
func stage(hook transform.Hooks, pattern string, answer answering) pipeline.Stage {
	return pipeline.Stage{
		Name: "t", Hook: hook, Transformer: answer, Dependence: transform.OnMessage, Failure: transform.Rejected,
		Reads: transform.Subject | transform.Payload | transform.Publisher,
		Concerns: func(account string, _ auth.ConnectionType, name []byte) bool {
			return account == "A" && subject.Matches(pattern, name)
		},
	}
}

// obey does what the payload says, and otherwise puts it in upper case.
func obey(_ *transform.Batch, m transform.Message, a *transform.Answer) {
	switch string(m.Payload) {
	case "drop":
		a.Drop()
	case "reject":
		a.Reject("as asked")
	default:
		a.Alter(transform.Payload, &transform.Message{Payload: bytes.ToUpper(m.Payload)})
	}
}

func messages(name string, payloads ...string) (batch []transform.Message) {
	for _, payload := range payloads {
		batch = append(batch, transform.Message{Subject: []byte(name), Payload: []byte(payload)})
	}
	return batch
}

func ingest(r *runner.Runner, account string, batch []transform.Message, connections ...uint64) (string, error) {
	var got []string
	take := func(_ int, outputs []transform.Message, r rejection.Rejection, _ pipeline.Drop) {
		text := r.Reason
		for _, m := range outputs {
			text += string(m.Payload)
		}
		got = append(got, text)
	}
	published := runner.Published{Messages: batch, Connections: connections}
	err := r.Delegate(account).IngestPublished(published, take)
	return strings.Join(got, ","), err
}

func TestIngestGivesEachMessageItsResultInOrder(t *testing.T) {
	t.Parallel()
	r, _ := start(t, stage(transform.OnIngest, "a", obey))
	for account, want := range map[string]string{"A": "X,,as asked,Y", "B": "x,drop,reject,y"} {
		got, err := ingest(r, account, messages("a", "x", "drop", "reject", "y"))
		if got != want || err != nil {
			t.Errorf("account %s: got %q and %v, want %q", account, got, err, want)
		}
	}
	if _, err := ingest(r, "unknown", messages("a", "x")); err == nil {
		t.Error("an unknown account has ingested a message")
	}
}

func TestCancelledIngestRejectsNothing(t *testing.T) {
	t.Parallel()
	r, _ := start(t, stage(transform.OnIngest, "a", obey))
	r.CancelIngest()
	if got, err := ingest(r, "A", messages("a", "reject")); got != "" || err != runner.ErrIngestCancelled {
		t.Errorf("got %q and %v", got, err)
	}
}

type user string

func (u user) Identity() *transform.Identity { return &transform.Identity{User: string(u)} }

func TestIngestKnowsAPublisherThatHasClosed(t *testing.T) {
	t.Parallel()
	sign := func(b *transform.Batch, _ transform.Message, a *transform.Answer) {
		name := "unknown"
		if b.Publisher != nil {
			name = b.Publisher.User
		}
		a.Alter(transform.Payload, &transform.Message{Payload: []byte(name)})
	}
	r, _ := start(t, stage(transform.OnIngest, "a", sign))
	r.Publishers.Add(1, user("open"))
	r.Publishers.Add(2, user("closed"))
	r.Publishers.Close(2, user("closed").Identity())
	if got, err := ingest(r, "A", messages("a", "", "", ""), 1, 2, 3); got != "open,closed,unknown" {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestReplacedPipelineIsReleasedByItsLastUser(t *testing.T) {
	t.Parallel()
	r, _ := start(t)
	released := false
	r.Replace([]pipeline.Stage{stage(transform.OnIngest, "a", obey)}, func() { released = true })
	old := r.Acquire()
	r.Replace(nil, nil)
	if released || r.Acquire() != nil {
		t.Fatal("the old pipeline is still current, or released while in use")
	}
	old.Release()
	if !released {
		t.Error("the old pipeline is not released")
	}
}

func TestRequestForAUserMustStayOneMessage(t *testing.T) {
	t.Parallel()
	r, _ := start(t, stage(transform.OnPublish, "a.*", obey))
	g := r.Delegate("A")
	for _, c := range []struct {
		from, to, payload, want string
		err                     error
	}{
		{"b", "a.x", "p", "P", nil},
		{"a.y", "a.x", "p", "p", nil}, // the transform has seen the original
		{"b", "a.x", "drop", "drop", runner.ErrNotOneRequest},
		{"b", "$JS.API.STREAM.DELETE.S", "p", "p", runner.ErrProtocolSubject},
	} {
		got, err := g.AdmitRequest(t.Context(), messages(c.to, c.payload)[0], g.PassedOn([]byte(c.from)))
		if string(got.Payload) != c.want || err != c.err {
			t.Errorf("%+v: got %q and %v", c, got.Payload, err)
		}
	}
}

func TestCopyOfASelectedMessageNamesItsOrigin(t *testing.T) {
	t.Parallel()
	r, _ := start(t, stage(transform.OnDeliver, "secret", obey))
	g := r.Delegate("A")
	for from, want := range map[string]bool{"secret": true, "public": false} {
		if got := origin.Present(g.MarkCopy(nil, []byte(from), []byte("copy"))); got != want {
			t.Errorf("the copy of %s has an origin: %v", from, got)
		}
		if got := g.MissedAfterRename([]byte(from), []byte("copy")); (got == "t") != want {
			t.Errorf("renaming %s misses %q", from, got)
		}
	}
}

func TestRefusedReservationLeavesTheTotalUnchanged(t *testing.T) {
	t.Parallel()
	const perAccount = 16 << 20
	r, accounts := start(t)
	for name := range strings.FieldsSeq("A B C D") {
		if !r.ReserveBlocked(accounts[name], perAccount) || r.ReserveBlocked(accounts[name], 1) {
			t.Fatalf("the limit of account %s is not where it should be", name)
		}
	}
	if r.ReserveBlocked(accounts["E"], 1) {
		t.Fatal("the server has no limit")
	}
	r.ReleaseBlocked(accounts["A"], perAccount)
	if !r.ReserveBlocked(accounts["E"], perAccount) {
		t.Error("released or refused bytes still count")
	}
}
