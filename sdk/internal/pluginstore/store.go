package pluginstore

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// Store is a driver's store in a plugin. It is safe for concurrent use.
type Store struct {
	storage.Store
	options        *option.Table
	gauge          storage.Gauge
	limit, backlog atomic.Int64           // as the broker last reported them
	commit         atomic.Pointer[func()] // of the prepared credentials
}

// credentialReloader is a store that can change its credentials while it is open.
type credentialReloader interface {
	ReloadCredentials(context.Context, *option.Settings) (commit func(), err error)
}

// shutdownAnnouncer is a store that can tell other claimants that its owner is shutting down.
type shutdownAnnouncer interface {
	AnnounceShutdown(context.Context) error
}

// Open opens a store, and fills in the reply's Opening and Features.
func Open(
	ctx context.Context, d storage.Driver, settings *option.Settings, h host.Host, c frame.StoreContext, r *frame.Reply,
) (*Store, error) {
	s := &Store{options: d.Describe().Options}
	s.SetLimit(c.Limit)
	ctx = storage.WithSpace(ctx, storage.Space{Limit: s.limit.Load, Backlog: s.backlog.Load, MaxWaste: c.MaxWaste})
	if c.Existing {
		ctx = storage.RequireExisting(ctx)
	}
	if c.ReadOnly {
		ctx = readonly.Request(ctx)
	}
	if c.Probe {
		ctx = readonly.RequestProbe(ctx)
	}
	ctx = claim.With(ctx, c.Claim)
	var err error
	s.Store, r.Opening, err = d.Open(ctx, settings, h)
	if err != nil {
		return nil, err
	}
	if s.Store == nil {
		return nil, errors.New("the driver's Open returned neither a Store nor an error")
	}
	s.gauge = r.Opening.Gauge
	_, reloads := s.Store.(credentialReloader)
	r.Features = frame.StoreFeatures{
		Gauge: s.gauge != nil, BatchBytes: r.Opening.BatchBytes, Remote: r.Opening.Remote != nil, Reloads: reloads,
	}
	_, r.Features.Shutdown = s.Store.(shutdownAnnouncer)
	if reloads {
		r.Features.Credentials = credentialOptions(s.options, "")
	}
	return s, nil
}

// credentialOptions returns the paths of the options that a reload can change.
func credentialOptions(table *option.Table, prefix string) (paths []string) {
	for _, o := range table.Options() {
		if o.Reload.Always {
			paths = append(paths, prefix+o.Name)
		}
		paths = append(paths, credentialOptions(o.Table, prefix+o.Name+".")...)
	}
	return paths
}

// SetLimit records the broker's limit for stored data.
func (s *Store) SetLimit(bytes int64) { s.limit.Store(bytes) }

// ReadPage answers a Read.
func (s *Store) ReadPage(ctx context.Context, q *frame.Question, page *storage.Frame) error {
	if q.Context.Uncached {
		ctx = storage.WithUncachedPass(ctx)
		if !q.Context.NewPass {
			storage.UncachedPass(ctx).Do(func() {})
		}
	}
	return s.Read(ctx, q.Query, page)
}

// AnswerOptional answers the calls that a store announces in its features.
func (s *Store) AnswerOptional(ctx context.Context, q *frame.Question, r *frame.Reply) error {
	switch q.Call {
	case frame.Gauge:
		s.SetLimit(q.Context.Limit)
		s.backlog.Store(q.Context.Backlog)
		r.Crowded = s.gauge.Crowded()
	case frame.PrepareCredentials:
		return s.prepareCredentials(ctx, q.Settings)
	case frame.CommitCredentials:
		commit := s.commit.Swap(nil)
		if commit == nil {
			return errors.New("no credentials are prepared")
		}
		(*commit)()
	case frame.AnnounceShutdown:
		announcer, ok := s.Store.(shutdownAnnouncer)
		if !ok {
			return errors.ErrUnsupported
		}
		return announcer.AnnounceShutdown(ctx)
	}
	return nil
}

func (s *Store) prepareCredentials(ctx context.Context, text []byte) error {
	reloader, ok := s.Store.(credentialReloader)
	if !ok {
		return errors.ErrUnsupported
	}
	value, err := option.ParseJSON("config", text)
	if err != nil {
		return err
	}
	var report option.Report
	settings := s.options.Read(option.NewNode("config", value.Pos, value, &report))
	if err := report.Err(); err != nil {
		return err
	}
	commit, err := reloader.ReloadCredentials(ctx, settings)
	if err == nil {
		s.commit.Store(&commit)
	}
	return err
}
