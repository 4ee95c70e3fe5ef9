package streams

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// This file runs the moves that move_from asks for, and shows their progress.

// moveCheckTimeout is how long the response to a reload waits for the new status of the moves.
const moveCheckTimeout = time.Second

// checkStores validates the stores of a configuration, and returns the warnings about its moves.
func checkStores(o *config.Options, plugins *host.Plugins) (warnings []string, err error) {
	plan, err := store.NewPlan(o, plugins)
	if err != nil {
		return nil, err
	}
	for _, move := range plan.Moves() {
		if move.Warning != "" {
			warnings = append(warnings, move.Warning)
		}
	}
	return warnings, nil
}

// startReconciler returns the function that stops it.
func (s *storeMoveService) startReconciler() (stop func()) {
	reconciler := storemove.NewReconciler(s.Stores(), s.Broker().ID(), s.gather, s.reloader.eraseImplicit, s.Log)
	module.Provide(s.Contract(), reconciler)
	ctx, cancel := context.WithCancel(s.Context)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		// The start holds the control lock, so this waits for its end.
		if err := s.WhileServing(ctx, func() error { return nil }); err == nil {
			reconciler.Run(ctx)
		}
	}()
	return func() {
		cancel()
		<-stopped
	}
}

// reconcilerOf returns nil while the server starts.
func reconcilerOf(h streamhost.Host) *storemove.Reconciler {
	return wiring.Get[*storemove.Reconciler](h.Contract())
}

func moveStatuses(h streamhost.Host) []storemove.Status {
	if reconciler := reconcilerOf(h); reconciler != nil {
		return reconciler.Statuses()
	}
	return nil
}

// progress implements [wiring.MoveProgress].
func (s *storeMoveService) progress() (lines []string) {
	ctx, cancel := context.WithTimeout(s.Context, moveCheckTimeout)
	defer cancel()
	if reconciler := reconcilerOf(s.Host); reconciler != nil {
		reconciler.AwaitCheck(ctx)
	}
	for _, status := range moveStatuses(s.Host) {
		lines = append(lines, status.String())
	}
	return lines
}

// newsworthyMoves leaves out the moves from an implicit store that is gone, of which there is nothing to say.
func newsworthyMoves(h streamhost.Host) []storemove.Status {
	return slices.DeleteFunc(moveStatuses(h), func(status storemove.Status) bool {
		return status.State == storemove.NoSource && status.Detail == ""
	})
}

// moveFindings describes the moves. Only a failure fails the check, so a rollout that waits for doctor goes on.
func (s *doctorService) moveFindings() (findings []doctor.Finding) {
	for _, status := range newsworthyMoves(s.Host) {
		c := diagnosis.Condition{State: diagnosis.Serving, Summary: status.Summary()}
		if status.State == storemove.Failed {
			c = diagnosis.Wait("its move", status.Summary(), "Remove the cause, or take move_from out and reload.")
		}
		findings = append(findings, s.finding(doctor.StoreName(status.From), c))
	}
	return findings
}

// addMoves shows each move with its source, or with its target if this server does not list the source.
func addMoves(stores []monitor.Store, moves []storemove.Status) {
	for _, status := range moves {
		i := slices.IndexFunc(stores, func(s monitor.Store) bool { return s.Name == status.From })
		if i < 0 {
			i = slices.IndexFunc(stores, func(s monitor.Store) bool { return s.Name == status.To })
		}
		if i >= 0 {
			stores[i].Move = strings.TrimSpace(stores[i].Move + " " + status.String() + ".")
		}
	}
}
