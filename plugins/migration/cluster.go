package migration

import (
	"context"
	"errors"
	"os"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration/internal/changeover"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// The servers of a cluster import together, so each needs its routes first. It starts without the components that need
// streams, and starts those when all servers have imported.

// beginWithCluster reads this server's source, and postpones the components that need streams.
func (s *changeoverService) beginWithCluster(ctx context.Context, o *config.Options, plan *changeover.Plan) error {
	if _, err := s.target(o); err != nil {
		return err
	}
	progress := new(changeover.Progress)
	defer s.reportProgress(ctx, progress)()
	member, err := changeover.NewMember(ctx, plan, s.Log, progress)
	if err != nil {
		return err
	}
	s.clusterImport.Store(member)
	s.Postpone(wiring.NeedsStreams)
	return nil
}

// clusterComponent runs the import of a cluster. Without one, it tells the other servers so.
func (s *changeoverService) clusterComponent() module.Component {
	stop := func() {}
	return module.Component{
		Name: "cluster changeover", Stage: module.BeforeStreams, Enabled: configured.Replicated,
		Start: func(context.Context, *config.Options) error {
			r := s.Replication()
			if member := s.clusterImport.Load(); r != nil && member != nil {
				member.Serve(r.Transport)
			} else if r != nil {
				changeover.Answer(r.Transport, s.plan)
			}
			return nil
		},
		Ready: func(o *config.Options) {
			if member := s.clusterImport.Load(); member != nil && !s.Serving() {
				stop = s.startImport(o, member)
			}
		},
		Stop: func(context.Context) { stop() },
	}
}

// startImport runs the import in the background. A failure shuts the server down, as it would fail a start.
func (s *changeoverService) startImport(o *config.Options, member *changeover.Member) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.importWithCluster(ctx, member); err != nil && ctx.Err() == nil {
			c, _ := changeoverOptions(o)
			s.Fail(changeoverError(&c, err))
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

func (s *changeoverService) importWithCluster(ctx context.Context, member *changeover.Member) error {
	if err := member.Import(ctx, s); err != nil {
		return err
	}
	s.AwaitAdmission(ctx) // JetStream cannot start earlier
	if err := s.WhileServing(ctx, func() error { return s.Resume(wiring.NeedsStreams) }); err != nil {
		return err
	}
	js := wiring.Get[*jetstream.JetStream](s.Contract())
	if js == nil {
		return errors.New("JetStream was disabled meanwhile")
	}
	return member.Place(ctx, js)
}

// WithTarget implements changeover.Host. A reload waits for it, since that may close the stores.
func (s *changeoverService) WithTarget(ctx context.Context, do func(changeover.Target) error) error {
	return s.WhileServing(ctx, func() error { return s.withTarget(ctx, s.Options(), do) })
}

// Joined implements changeover.Host.
func (s *changeoverService) Joined() bool {
	r := s.Replication()
	return r != nil && r.Meta.ID() != [15]byte{}
}

// Waiting says what the import of a cluster waits for, or returns "" if none is in progress.
func (s *changeoverService) Waiting() string {
	if member := s.clusterImport.Load(); member != nil {
		return member.Waiting()
	}
	return ""
}

// HoldsFounding reports whether no cluster may be founded yet: this server is importing, or it has no source and was
// told of an import that a server behind one of its unanswered routes may bring.
func (s *changeoverService) HoldsFounding(unanswered int) bool {
	if s.clusterImport.Load() != nil {
		return s.Postponed(wiring.NeedsStreams)
	}
	return unanswered > 0 && changeover.AwaitsAll(os.Getenv(changeover.Variable))
}
