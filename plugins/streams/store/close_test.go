package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// slowSubmit is a driver's store whose Submit returns result when the test lets it.
type slowSubmit struct {
	storage.Store
	result                    error
	entered, proceed, closing chan struct{}
}

func (s slowSubmit) Submit(batch *storage.Batch, done func(error)) error {
	close(s.entered)
	<-s.proceed
	if s.result != nil {
		return s.result
	}
	return s.Store.Submit(batch, done)
}

func (s slowSubmit) Close(ctx context.Context) (storage.State, error) {
	close(s.closing)
	return s.Store.Close(ctx)
}

func TestCloseThatIsCutShortWaitsForASubmissionToTheDriver(t *testing.T) {
	t.Parallel()
	for _, result := range []error{nil, storage.ErrBusy, storage.ErrStopped} {
		t.Run(fmt.Sprint(result), func(t *testing.T) {
			t.Parallel()
			s := openFake(t, newDisk(), Options{})
			u := newUser(t, s, 1)
			slow := slowSubmit{
				Store: s.inner, result: result,
				entered: make(chan struct{}), proceed: make(chan struct{}), closing: make(chan struct{}),
			}
			s.inner = slow
			submitted := make(chan error)
			go func() { submitted <- u.submit(storage.Durable, create) }()
			<-slow.entered
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			closed := make(chan error)
			go func() {
				_, err := s.Close(ctx)
				closed <- err
			}()
			<-s.recoveryDone
			select {
			case <-slow.closing:
				t.Fatal("the driver is closed during a call of Submit")
			case <-time.After(50 * time.Millisecond):
			}
			close(slow.proceed)
			if err := <-closed; !errors.Is(err, context.Canceled) {
				t.Errorf("Close returns %v", err)
			}
			wanted := 1
			if err := <-submitted; err != nil {
				wanted = 0
			}
			if len(u.answers) != wanted {
				t.Errorf("the batch has the results %v, want %d", u.answers, wanted)
			}
		})
	}
}
