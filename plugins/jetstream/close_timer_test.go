package jetstream

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/test/kit/poll"
)

func TestCloseEndsWhileATimerStartsATask(t *testing.T) {
	t.Parallel()
	js, _ := startStreamOf(t, `{"name":"S"}`)
	a := js.account("$G")
	running, resume, closed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	js.env.Wheel.Arm(new(clock.Timer), 0, func(time.Time) {
		close(running)
		<-resume
		js.background(func(context.Context) { t.Error("a task has started after Close") })
	})
	<-running
	go func() {
		js.Close()
		close(closed)
	}()
	poll.Until(t, func() error {
		a.mu.RLock()
		defer a.mu.RUnlock()
		if a.streams.serverReserved != nil {
			return errors.New("the account is open")
		}
		return nil
	})
	close(resume)
	<-closed
}
