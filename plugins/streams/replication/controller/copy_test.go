package controller

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// failing is a catalog, and the service of a copy that cannot be created.
type failing struct {
	Offline
	errs chan error // holds the current one
}

func (failing) Current() bool                                     { return true }
func (failing) Converged(context.Context, *meta.Assignment) error { return nil }
func (failing) Release(meta.ID)                                   {}
func (failing) Sync()                                             {}
func (failing) Maintain(context.Context) error                    { return nil }

func (f failing) Settings(*meta.Assignment, bool) (engine.Settings, error) {
	err := <-f.errs
	f.errs <- err
	return engine.Settings{}, err
}

func TestEachNewFailureIsLoggedOnceAsAWarning(t *testing.T) {
	t.Parallel()
	e, err := engine.Open(t.Context(), engine.Options{Stores: enginetest.Shelf{}})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(t.Context())
	node := consensus.NewNode(consensus.Options{Server: "a", Network: memnet.New().Join("a")})
	defer node.Close()
	journal, service := new(simkit.Journal), failing{errs: make(chan error, 1)}
	c := New(t.Context(), Options{
		Engine: e, Node: node, Catalog: service, Log: journal.Logger("a"),
		NewService: func(*Copy) Service { return service },
	})
	defer c.Close(t.Context())
	service.errs <- ErrWaiting
	c.SetTrust(Confirmed)
	local := c.Assign(&meta.Assignment{Members: []string{"a"}})

	first, second := errors.New("first cause"), errors.New("second cause")
	for _, cause := range []error{fmt.Errorf("%w a while", ErrWaiting), first, first, ErrWaiting, first, second} {
		<-service.errs
		service.errs <- cause
		if err := local.Reconcile(t.Context()); !errors.Is(err, cause) {
			t.Fatalf("got %v, want %v", err, cause)
		}
	}
	if journal.Count("level=WARN") != 2 || journal.Count("first cause") != 1 || journal.Count("second cause") != 1 {
		t.Errorf("the log is:\n%s", journal)
	}
}
