package rowtest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Frozen takes a store from an owner that has stopped in the middle of a transaction. connect returns what the driver
// would open the store with.
func (s Subject) Frozen(t *testing.T, connect func(*option.Settings) (*sql.DB, *rowstore.Dialect)) {
	// The takeover fails at this timeout if it waits for the owner, whose transaction the database allows twice as
	// long.
	settings := strings.Replace(s.Settings(t), "{", `{"timeout": "20s", `, 1)
	parsed, err := conformance.Settings(t, s.Driver.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	var freezing atomic.Bool
	frozen, thawed := make(chan struct{}), make(chan struct{})
	db, dialect := connect(parsed)
	dialect.Committing = func() {
		if freezing.Swap(false) {
			close(frozen)
			<-thawed
		}
	}
	config := rowstore.Configure(parsed, dialect)
	config.Prefix, config.Limits = rowstore.Prefix.Get(parsed), rowstore.Limits
	owner, opening, err := rowstore.Open(t.Context(), db, config)
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close(context.Background())
	w := NewWriter(owner, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 3, 10))
	freezing.Store(true)
	outcome := make(chan error, 1)
	// A removal reads rows, so the transaction has begun before its commit is sent.
	go func() { outcome <- w.Try(w.Append(logA, 2, 10), scattered(1, 1, 1, 1)) }()
	<-frozen

	next, opening, err := s.open(t, settings)
	close(thawed)
	if err != nil {
		t.Fatalf("taking over: %v", err)
	}
	defer next.Close(context.Background())
	if err := <-outcome; err == nil || opening.Previous.Records != 3 {
		t.Errorf("the frozen write has ended with %v, and the store has %d records", err, opening.Previous.Records)
	}
	if _, err := owner.Reopen(t.Context()); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("the old owner reopens with %v, want: %v", err, storage.ErrFenced)
	}
	successor := NewWriter(next, opening, 3)
	successor.Must(t, successor.Append(logA, 1, 10))
}
