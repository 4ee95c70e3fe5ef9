//go:build integration

package corpus_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/compat/corpus/script"
)

// contracts are the conversations of the script, by the names of the contracts. Each has the broker's part said to a plugin, and returns what that answers.
var contracts = map[string]func(*testing.T, *artefact.Plugin) []any{"auth": talkToGate, "transform": talkToEditor, "storage": talkToShelf}

// compiledIn are the drivers of the script without a border in between.
var compiledIn = &artefact.Plugin{Auth: script.Gate{}, Transform: script.Editor{}, Storage: script.Shelf{}}

// talk holds what a plugin answers against what the drivers of the script say themselves.
func talk(t *testing.T, contract string, p *artefact.Plugin) {
	t.Helper()
	got, want := contracts[contract](t, p), contracts[contract](t, compiledIn)
	if len(got) != len(want) {
		t.Fatalf("%d answers, want %d:\n%+v", len(got), len(want), got)
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("answer %d is\n%+v, want\n%+v", i, got[i], want[i])
		}
	}
}

// meanings are errors that a driver is understood by, besides their text.
var meanings = []error{auth.ErrUnknownAccount, storage.ErrNoLog, storage.ErrFull, storage.ErrMalformed, storage.ErrBusy}

// meaning is all that counts of an error, to be compared.
func meaning(err error) any {
	if err == nil {
		return nil
	}
	said := []any{err.Error()}
	for _, known := range meanings {
		said = append(said, errors.Is(err, known))
	}
	if document := new(auth.DocumentError); errors.As(err, &document) {
		said = append(said, document.Account, document.Invalid)
	}
	if refused := new(storage.RefusedError); errors.As(err, &refused) {
		said = append(said, refused.Number, refused.Op, refused.Kind, refused.Log)
	}
	if damaged := new(storage.DamageError); errors.As(err, &damaged) {
		said = append(said, damaged.Damage)
	}
	return said
}

func settings(t *testing.T, table *option.Table) *option.Settings {
	t.Helper()
	s, err := conformance.Settings(t, table, script.Settings)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func talkToGate(t *testing.T, p *artefact.Plugin) (answers []any) {
	ctx := context.Background()
	opened, err := p.Auth.Open(ctx, settings(t, p.Auth.Describe().Options), script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	note := func(answer any, err error) { answers = append(answers, answer, meaning(err)) }
	for _, a := range script.Attempts() {
		verdict, err := opened.Authenticate(ctx, a)
		if err != nil {
			verdict = auth.Verdict{} // what counts beside an error is not the same in every runtime
		}
		note(verdict, err)
	}
	for _, name := range []string{"SHOP", "OTHER"} {
		account, err := opened.Resolve(ctx, name)
		note(account, err)
	}
	document, err := opened.Document(ctx, "SHOP")
	note(string(document), err)
	saved, err := opened.Save(ctx, "SHOP", document, auth.Copied)
	note(saved, err)
	saved, err = opened.Save(ctx, "", document, auth.Pushed)
	note(saved, err)
	kept, err := opened.List(ctx)
	note(kept, err)
	deleted, err := opened.Delete(ctx, []byte("request"))
	note(deleted, err)
	note(nil, opened.Tick(ctx))
	note(nil, opened.Close(ctx))
	return answers
}

func talkToEditor(t *testing.T, p *artefact.Plugin) (answers []any) {
	ctx := context.Background()
	opened, err := p.Transform.Open(ctx, settings(t, p.Transform.Describe().Options), script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	batch, answer := script.Messages(), new(transform.Answer)
	answers = append(answers, meaning(opened.Transform(ctx, batch, answer)), answer.Answered())
	for i := range answer.Answered() {
		var said string
		for j := range answer.Alternatives(i) {
			r := answer.Result(i, j)
			said += fmt.Sprintf("%s %d %t %q", r.Verdict, r.Share, r.Once, r.Reason())
			for n := range r.Messages {
				m := r.Message(n, batch.Messages[i])
				said += fmt.Sprintf(" [%s: %q %q %q %q]", r.Changes(n), m.Subject, m.Reply, m.Header, m.Payload)
			}
		}
		answers = append(answers, said)
	}
	return append(answers, meaning(opened.Close(ctx)))
}

func talkToShelf(t *testing.T, p *artefact.Plugin) (answers []any) {
	ctx := context.Background()
	note := func(answer any, err error) { answers = append(answers, answer, meaning(err)) }
	opened, opening, err := p.Storage.Open(ctx, settings(t, p.Storage.Describe().Options), script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	opening.ReadAhead = false // the host sets it for every process, so it is no part of the conversation
	note(opening, err)
	submit := func(b *storage.Batch) {
		done := make(chan error, 1)
		if err := opened.Submit(b, func(err error) { done <- err }); err != nil {
			t.Errorf("submit: %v", err)
			return
		}
		note(nil, <-done)
	}
	submit(script.Batches()[0])
	note(nil, opened.Sync(ctx))
	for _, q := range script.Queries() {
		var page storage.Frame
		err := opened.Read(ctx, q, &page)
		note([]any{page.Records, page.More, page.Next}, err)
	}
	logs, err := opened.Logs(ctx, script.Log, 10)
	note(logs, err)
	for _, to := range []string{"z", ""} {
		documents, err := opened.Documents(ctx, []byte("a"), []byte(to), 10)
		note(documents, err)
	}
	slice, err := opened.Check(ctx, []byte("cursor"), 1000)
	note(slice, err)
	submit(script.Batches()[1])
	opening, err = opened.Reopen(ctx)
	unwritable := meaning(opening.Unwritable)
	opening.Unwritable = nil
	note([]any{opening, unwritable}, err)
	state, err := opened.Close(ctx)
	note(state, err)
	return answers
}
