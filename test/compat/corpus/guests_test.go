//go:build integration

package corpus_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/compat/corpus/script"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/wasm"
)

// guests are what the modules of the kits do, by the contract that their file's name begins with.
var guests = map[string]func(*testing.T, *artefact.Plugin){"transform": tenant, "auth": phrase, "storage": shelf}

// Today's broker runs the modules that were built with earlier kits.
func TestGuests(t *testing.T) {
	for _, version := range versions(t) {
		modules, err := filepath.Glob(filepath.Join(version, "*.wasm"))
		if err != nil || len(modules) == 0 {
			t.Fatalf("%s: no modules, %v", version, err)
		}
		for _, module := range modules {
			t.Run(module, func(t *testing.T) {
				t.Parallel()
				contract, _, _ := strings.Cut(filepath.Base(module), "-")
				guests[contract](t, load(t, wasm.Runtime{}, module, `{}`))
			})
		}
	}
}

// tenant puts a name before subjects.
func tenant(t *testing.T, p *artefact.Plugin) {
	s, err := conformance.Settings(t, p.Transform.Describe().Options, `{"tenant": "acme"}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := p.Transform.Open(t.Context(), s, script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close(context.Background()) //nolint:errcheck // it only forgets
	batch, answer := &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{{Subject: []byte("a")}, {Subject: []byte("b.c")}}}, new(transform.Answer)
	if err := opened.Transform(t.Context(), batch, answer); err != nil || answer.Answered() != 2 {
		t.Fatalf("%d answers, %v", answer.Answered(), err)
	}
	for i, want := range []string{"ACME.a", "ACME.b.c"} {
		if got := answer.Result(i, 0).Message(0, transform.Message{}).Subject; string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if s, err = conformance.Settings(t, p.Transform.Describe().Options, `{"tenant": "a.b"}`); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Transform.Open(t.Context(), s, script.Broker{}); err == nil {
		t.Error("wrong settings are taken")
	}
}

// phrase lets in who knows a phrase.
func phrase(t *testing.T, p *artefact.Plugin) {
	s, err := conformance.Settings(t, p.Auth.Describe().Options, `{"phrase": "open sesame"}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := p.Auth.Open(t.Context(), s, script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close(context.Background()) //nolint:errcheck // it only forgets
	for _, test := range []struct {
		attempt auth.Attempt
		want    auth.Verdict
	}{
		{auth.Attempt{User: "ann", Password: "open sesame"}, auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: "ann", Key: "ann"}}},
		{auth.Attempt{User: "ann", Password: "open barley"}, auth.Verdict{Outcome: auth.Reject, Detail: "wrong phrase"}},
		{auth.Attempt{Password: "open sesame"}, auth.Verdict{}},
	} {
		if got, err := opened.Authenticate(t.Context(), &test.attempt); err != nil || !reflect.DeepEqual(got, test.want) {
			t.Errorf("%+v, %v, want %+v", got, err, test.want)
		}
	}
}

// shelf keeps records and documents.
func shelf(t *testing.T, p *artefact.Plugin) {
	s, err := conformance.Settings(t, p.Storage.Describe().Options, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, opening, err := p.Storage.Open(t.Context(), s, script.Broker{})
	if err != nil {
		t.Fatal(err)
	}
	submit := func(number uint64, ops ...storage.Op) error {
		done := make(chan error, 1)
		if err := opened.Submit(&storage.Batch{Epoch: opening.Epoch, Number: number, Ops: ops}, func(err error) { done <- err }); err != nil {
			return err
		}
		return <-done
	}
	written := storage.Record{Seq: 1, Time: 5, Subject: []byte("orders"), Payload: []byte("tea")}
	written.Sum = storage.RecordSum(&written)
	if err := submit(1, storage.Op{Kind: storage.Create, Log: script.Log, Label: "l"}, storage.Op{Kind: storage.Append, Log: script.Log, Records: []storage.Record{written}}); err != nil {
		t.Fatal(err)
	}
	var page storage.Frame
	if err := opened.Read(t.Context(), &storage.Query{Log: script.Log, Fields: storage.AllFields}, &page); err != nil || !reflect.DeepEqual(page.Records, []storage.Record{written}) {
		t.Errorf("read are %+v, %v", page.Records, err)
	}
	if got, want := meaning(submit(2, storage.Op{Kind: storage.Drop, Log: storage.LogID{9}})), storage.ErrNoLog; !reflect.DeepEqual(got.([]any)[2], true) {
		t.Errorf("error %v, want %v", got, want)
	}
	if state, err := opened.Close(context.Background()); err != nil || state.Records != 1 {
		t.Errorf("%+v, %v", state, err)
	}
}

// A module in Go has the whole script in it.
func TestGuestInGo(t *testing.T) {
	runtimes.LargeGuest(t)
	for _, version := range versions(t) {
		compressed, err := os.ReadFile(filepath.Join(version, "go.wasm.zst"))
		if err != nil {
			t.Fatal(err)
		}
		reader, err := zstd.NewReader(bytes.NewReader(compressed))
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		module, err := io.ReadAll(reader)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "go.wasm")
		if err := os.WriteFile(path, module, 0o600); err != nil {
			t.Fatal(err)
		}
		p := load(t, wasm.Runtime{}, path, `{}`)
		for contract := range contracts {
			t.Run(version+" "+contract, func(t *testing.T) { talk(t, contract, p) })
		}
	}
}
