package migration

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration/internal/changeover"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// changeoverService imports the streams that nats-server has left in the store directory.
type changeoverService struct {
	streamhost.Host
	running       atomic.Pointer[changeover.Progress] // nil except during an import
	plan          *changeover.Plan                    // that of the last start; nil without a source
	clusterImport atomic.Pointer[changeover.Member]   // nil unless this start takes part in importing a cluster
}

// components returns three components. The first precedes the stores, so that a refusal leaves the directory
// as it is. The second follows the monitor, which answers health checks during the import, and precedes the engine.
// The third follows replication, over which the servers of a cluster import together.
func (s *changeoverService) components() []module.Component {
	check := module.Component{
		Name: "changeover check", Stage: module.BeforeStores, Enabled: configured.JetStream,
		Start: s.explained(s.check),
	}
	run := module.Component{
		Name: "changeover", Stage: module.BeforeClients, Enabled: configured.JetStream, Start: s.explained(s.run),
		ListenersDown: func() []string {
			if progress := s.running.Load(); progress != nil {
				return []string{progress.String()}
			}
			return nil
		},
	}
	return []module.Component{check, run, s.clusterComponent()}
}

// changeoverOptions returns false if the configuration cannot be that of a nats-server's directory.
func changeoverOptions(o *config.Options) (changeover.Options, bool) {
	dir, source, possible := streamhost.ImportDirectories(o)
	if !possible {
		return changeover.Options{}, false
	}
	c := changeover.Options{
		Dir: dir, Source: source, Clustered: configured.Replicated(o), Decisions: os.Getenv(changeover.Variable),
		Accounts: streamhost.ImportAccounts(o),
	}
	for _, key := range []string{o.JetStream.Key, o.JetStream.PreviousKey} {
		if key != "" {
			c.Keys = append(c.Keys, key)
		}
	}
	return c, true
}

func changeoverError(c *changeover.Options, err error) error {
	return fmt.Errorf("cannot import the streams of nats-server in %q: %w", c.Source, err)
}

// preview says in lines what a start would do about the streams of nats-server, and what it would lose. An
// error is why the start would fail. It writes nothing, and does not read the messages.
func preview(o *config.Options) ([]string, error) {
	c, possible := changeoverOptions(o)
	if !possible {
		return nil, nil
	}
	plan, err := changeover.Inspect(c)
	switch {
	case errors.Is(err, fs.ErrPermission): // the server may run as another user
		return []string{fmt.Sprintf("Streams of nats-server are imported, if there are any (%v)", err)}, nil
	case err != nil && plan != nil:
		return plan.Losses(), changeoverError(&c, err)
	case err != nil:
		return nil, changeoverError(&c, err)
	case plan == nil:
		return nil, nil
	case plan.Imports():
		summary := fmt.Sprintf("%v; %s are free there", plan, config.FormatSize(machine.FreeSpace(c.Dir)))
		return append([]string{summary}, plan.Losses()...), nil
	}
	return []string{plan.String()}, nil
}

// explained turns a step into a Start function. The step is called only if there is a source.
func (s *changeoverService) explained(
	step func(context.Context, *config.Options, *changeover.Plan) error,
) func(context.Context, *config.Options) error {
	return func(ctx context.Context, o *config.Options) error {
		c, possible := changeoverOptions(o)
		if !possible || s.Process().TemporaryStore && !configured.StoreDir(o) {
			return nil
		}
		plan, err := changeover.Inspect(c)
		if err == nil && plan != nil {
			err = step(ctx, o, plan)
		}
		if err != nil {
			return changeoverError(&c, err)
		}
		return nil
	}
}

func (s *changeoverService) check(_ context.Context, o *config.Options, plan *changeover.Plan) error {
	if !plan.Writes() {
		return nil
	}
	if plan.Imports() {
		if s.Serving() {
			return errors.New("that needs a restart")
		}
		if pid := plan.Writer(); pid != 0 {
			return fmt.Errorf("process %d is writing to them; stop nats-server first", pid)
		}
		if err := s.probeClientPort(o); err != nil {
			return fmt.Errorf("nats-server may still be running: %w", err)
		}
	}
	return plan.Claim()
}

// probeClientPort fails now, instead of after the import, if another process has the client port.
func (s *changeoverService) probeClientPort(o *config.Options) error {
	if s.Process().DontListen || o.Client.Port <= 0 {
		return nil
	}
	l, err := s.Listen(s.Context, "tcp", net.JoinHostPort(o.Client.Host, strconv.Itoa(int(o.Client.Port))))
	if err != nil {
		return err
	}
	return l.Close()
}

// run acts on a plan that was made under the lock of the store directory.
func (s *changeoverService) run(ctx context.Context, o *config.Options, plan *changeover.Plan) error {
	if plan.Imports() && s.Serving() {
		return errors.New("that needs a restart")
	}
	s.plan = plan
	s.Logger.Noticef("%v", plan)
	switch {
	case plan.WithCluster():
		return s.beginWithCluster(ctx, o, plan)
	case plan.Imports():
		return s.withTarget(ctx, o, func(to changeover.Target) error { return plan.Run(ctx, to) })
	case plan.Writes():
		return plan.Run(ctx, changeover.Target{})
	}
	return nil
}

// withTarget opens an engine for an import, calls do, and closes it.
func (s *changeoverService) withTarget(
	ctx context.Context, o *config.Options, do func(changeover.Target) error,
) (err error) {
	to, err := s.target(o)
	if err != nil {
		return err
	}
	defer s.reportProgress(ctx, to.Progress)()
	e, err := engine.Open(ctx, engine.Options{
		Stores: streamhost.NewStoreSet(s.Stores()), Clock: s.Clock, Log: to.Log, NoExpiry: true,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(context.WithoutCancel(ctx))) }()
	to.Importer.Engine = e
	return do(to)
}

// target describes the default store. Its Importer has no engine yet.
func (s *changeoverService) target(o *config.Options) (changeover.Target, error) {
	name, opened := s.Stores().NameOf(store.Default), s.Stores().Of(store.Default)
	switch {
	case opened == nil:
		return changeover.Target{}, fmt.Errorf("store %q is not open. If servers share it, import as a single server, "+
			"and add the cluster block afterwards", name)
	case opened.Description().Capabilities&storage.Persistent == 0:
		return changeover.Target{}, fmt.Errorf("store %q loses its data at a restart", name)
	}
	to := changeover.Target{
		Importer: &jetstream.Importer{
			Store: name, MemoryStore: s.Stores().NameOf(store.Memory), Domain: o.JetStream.Domain,
			Clustered: configured.Replicated(o),
		},
		Log: s.Log, Progress: new(changeover.Progress),
	}
	stores, err := store.NewPlan(o, s.Plugins())
	if err != nil {
		return to, err
	}
	for _, planned := range stores.Stores {
		var dir string
		switch driver := planned.Driver.Describe().Name; {
		case planned.Name != name:
		case driver == "file" && planned.Settings.Table().Lookup("dir") != nil:
			dir, to.Compresses = planned.Settings.String("dir"), !opened.Sealed()
		case driver == "sqlite" && planned.Settings.Table().Lookup("file") != nil:
			dir = filepath.Dir(planned.Settings.String("file"))
		}
		if free := machine.FreeSpace(dir); free > 0 {
			to.StoreDir, to.FreeBytes = dir, free
		}
	}
	return to, nil
}

// reportProgress shows an import in the log, in health checks and to the service manager, until stop is called.
func (s *changeoverService) reportProgress(ctx context.Context, progress *changeover.Progress) (stop func()) {
	s.running.Store(progress)
	s.ReportProgress(progress.String())
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		ticker := time.NewTicker(wiring.ProgressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				s.Logger.Noticef("%v, stream %s", progress, progress.Stream())
				s.SetProgress(progress.String())
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
		s.running.Store(nil)
	}
}
