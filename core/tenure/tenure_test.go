package tenure_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/core/tenure"
)

func TestEndedTenureTakesNoHolder(t *testing.T) {
	t.Parallel()
	held := tenure.Begin(slog.Default(), func(context.Context) error { return nil })
	if !held.TryHold() {
		t.Fatal("an open tenure refused a holder")
	}
	held.Release()
	held.Release()
	<-held.Closed()
	if held.TryHold() {
		t.Error("an ended tenure took a holder")
	}
}
