package rowtest

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// readsOneMoment reads a store while its owner replaces all of it.
func (s Subject) readsOneMoment(t *testing.T) {
	settings, ctx := s.Settings(t), storage.RequireExisting(readonly.Request(t.Context()))
	if _, _, err := s.openWith(ctx, t, settings); !errors.Is(err, storage.ErrNoStore) {
		t.Fatalf("reading a store that does not exist: %v", err)
	}
	owner, opening := s.Open(t, settings)
	defer owner.Close(context.Background())
	w := NewWriter(owner, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 20_000, 10))
	w.Must(t, storage.Op{Kind: storage.Remove, Log: logA, Ranges: []storage.Range{{First: 2, Last: 19_000}}})
	reader, seen, err := s.openWith(ctx, t, settings)
	if err != nil {
		t.Fatal(err)
	}
	w.Must(t, w.Append(logA, 5, 10), storage.Op{Kind: storage.Drop, Log: logA})
	const want = 1001
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			records, readErr := storagetest.Records(ctx, reader, storage.Query{Log: logA, Fields: storage.AllFields})
			logs, logsErr := reader.Logs(ctx, storage.LogID{}, 9)
			slice, checkErr := reader.Check(ctx, nil, 1<<30)
			if err := errors.Join(readErr, logsErr, checkErr); err != nil || len(logs) != 1 || len(slice.Damage) > 0 {
				t.Errorf("logs %+v, damage %+v: %v", logs, slice.Damage, err)
			} else if len(records) != want || logs[0].Count != want || seen.Previous.Records != want {
				t.Errorf("read %d records of %+v and %+v", len(records), logs[0], seen.Previous)
			}
		})
	}
	readers.Wait()
	if _, err := reader.Close(ctx); err != nil {
		t.Error(err)
	}
	w.Must(t, Create(logA))
}

// claimsWaitForTheOwner opens a store in each role, beside an owner that answers and one that does not.
func (s Subject) claimsWaitForTheOwner(t *testing.T) {
	settings := s.Settings(t)
	open := func(role claim.Role, key string) (storage.Store, storage.Opening, error) {
		c := claim.Claim{Role: role, Key: key}
		if role == claim.Member {
			c.Succeeds = "another member\n" + key
		}
		return s.openWith(storage.RequireExisting(claim.With(t.Context(), c)), t, settings)
	}
	created, _ := s.Open(t, settings)
	if _, err := created.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	owner, opening, err := open(claim.Member, "production")
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close(context.Background())
	for _, role := range []claim.Role{claim.Command, claim.Server, claim.Member, claim.Returning, claim.Standby} {
		if _, _, err := open(role, "staging"); !errors.Is(err, claim.ErrOwned) {
			t.Fatalf("role %d: %v", role, err)
		}
	}
	if _, _, err := open(claim.Candidate, "production"); !errors.Is(err, claim.ErrOwned) {
		t.Fatalf("a copy of the owner: %v", err)
	}
	w := NewWriter(owner, opening, 0)
	w.Must(t, Create(logA))
	successor, _, err := open(claim.Member, "production")
	if err != nil {
		t.Fatal(err)
	}
	defer successor.Close(context.Background())
	if err := w.Try(w.Append(logA, 1, 1)); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("the earlier owner writes with %v", err)
	}
	unclaimed, opening := s.Open(t, settings) // as an earlier release does
	defer unclaimed.Close(context.Background())
	if _, _, err := open(claim.Returning, "production"); !errors.Is(err, claim.ErrOwned) {
		t.Fatalf("beside an owner that answers no questions: %v", err)
	}
	w = NewWriter(unclaimed, opening, 0)
	for _, role := range []claim.Role{claim.Server, claim.Candidate} {
		refusal := make(chan error, 1)
		go func() {
			_, _, err := open(role, "staging")
			refusal <- err
		}()
		for len(refusal) == 0 {
			w.Must(t, w.Append(logA, 1, 1))
		}
		if err := <-refusal; !errors.Is(err, claim.ErrOwned) {
			t.Fatalf("role %d beside such an owner that writes: %v", role, err)
		}
	}
}

// answersOnlyWhileItsHostPolls uses a store as a plugin does, whose host calls no OnStop.
func (s Subject) answersOnlyWhileItsHostPolls(t *testing.T) {
	settings := s.Settings(t)
	polling := claim.With(t.Context(), claim.Claim{Role: claim.Candidate, Polls: true})
	owner, opening, err := s.openWith(polling, t, settings)
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close(context.Background())
	asking := claim.With(t.Context(), claim.Claim{Role: claim.Candidate, Epoch: opening.Epoch})
	refusal := make(chan error, 1)
	go func() {
		_, _, err := s.openWith(asking, t, settings)
		refusal <- err
	}()
	for len(refusal) == 0 {
		if _, err := owner.Documents(t.Context(), []byte("k"), []byte("k"), 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-refusal; !errors.Is(err, claim.ErrOwned) {
		t.Fatalf("while the host polls: %v", err)
	}
	successor, _, err := s.openWith(asking, t, settings)
	if err != nil {
		t.Fatalf("after the host has frozen: %v", err)
	}
	if _, err := successor.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
