package streams

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// forks describes the strays with messages of another history.
func (s *doctorService) forks() (findings []doctor.Finding) {
	for _, kind := range []string{jetStreamKind, streamingKind} {
		for _, stray := range s.openStreams(fork.StrayKind(kind)) {
			name, state := stray.Name(), stray.State()
			name.Kind = kind
			f := doctor.Finding{
				Name: strayName(s.Broker().Name(), findingName(name)),
				Condition: diagnosis.Wait("an operator", fork.Describe(state.First, state.Last),
					"To keep them, stop the server and run `trellis store export -c FILE "+exportFlags(stray)+"`."),
			}
			f.Loss = "these messages, which are deleted"
			f.Remedy = s.remedy(doctor.DiscardFork, stray.ID())
			findings = append(findings, f)
		}
	}
	return findings
}

// exportFlags selects a stray by its log, since names may need quotes.
func exportFlags(stray *engine.Stream) string {
	flags := fmt.Sprintf("--store %s --log %s", stray.Settings().Store, store.StreamID(stray.ID()).MessageLog())
	if stray.Name().Kind == fork.StrayKind(streamingKind) {
		return flags + " --lines"
	}
	return flags + " --out FOLDER"
}

// discardFork carries out doctor.DiscardFork.
func (s *doctorService) discardFork(ctx context.Context, id meta.ID) error {
	for _, kind := range []string{jetStreamKind, streamingKind} {
		for _, stray := range s.openStreams(fork.StrayKind(kind)) {
			if stray.ID() == id {
				stray.Adopt(controller.Offline{})
				if err := stray.StopMove(ctx); err != nil {
					return err
				}
				return stray.Delete(ctx)
			}
		}
	}
	return errChanged
}
