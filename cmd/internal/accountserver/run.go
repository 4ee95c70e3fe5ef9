package accountserver

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/config"
)

// Run serves until ctx ends. It calls load at startup and for each signal on reload. If a reload fails, the server
// goes on with its previous options.
func Run(ctx context.Context, load func() (*Options, error), reload <-chan os.Signal, stderr io.Writer) error {
	current, log, err := prepareAndStart(ctx, load, stderr)
	if err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			log.Noticef("Server is stopping")
			current.Stop()
			log.Close()
			return nil
		case <-reload:
			log.Noticef("Reloading the configuration")
			next, nextLog, err := prepare(load, stderr)
			if err != nil {
				log.Errorf("Reload failed, keeping the previous configuration: %v", err)
				continue
			}
			current.Stop()
			log.Close()
			current, log, err = takeOver(ctx, current, next, nextLog, stderr)
			if err != nil {
				return err
			}
		}
	}
}

// takeOver starts next in the place of a stopped server. If that fails, as on a port that is in use, it starts a server
// with the options of the stopped one.
func takeOver(
	ctx context.Context, stopped, next *Server, log *logging.Log, stderr io.Writer,
) (*Server, *logging.Log, error) {
	next.store.inherit(stopped.store)
	failure := start(ctx, next, log)
	if failure == nil {
		return next, log, nil
	}
	restored, log, err := prepare(func() (*Options, error) { return stopped.options, nil }, stderr)
	if err != nil {
		return nil, nil, errors.Join(failure, err)
	}
	log.Errorf("Reload failed, keeping the previous configuration: %v", failure)
	restored.store.inherit(stopped.store)
	return restored, log, start(ctx, restored, log)
}

// prepareAndStart creates a server and starts it.
func prepareAndStart(
	ctx context.Context, load func() (*Options, error), stderr io.Writer,
) (*Server, *logging.Log, error) {
	s, log, err := prepare(load, stderr)
	if err != nil {
		return nil, nil, err
	}
	return s, log, start(ctx, s, log)
}

// prepare creates a server with its own log.
func prepare(load func() (*Options, error), stderr io.Writer) (*Server, *logging.Log, error) {
	o, err := load()
	if err != nil {
		return nil, nil, err
	}
	log, err := logging.Open(&config.Logging{
		Time: o.Logging.Time, Debug: o.Logging.Debug, Trace: o.Logging.Trace, Format: config.LogText,
	}, logging.Process{Name: name, PID: os.Getpid(), Stderr: stderr})
	if err != nil {
		return nil, nil, err
	}
	s, err := New(o, log)
	if err != nil {
		log.Close()
		return nil, nil, err
	}
	return s, log, nil
}

// start starts a server, and stops it if that fails.
func start(ctx context.Context, s *Server, log *logging.Log) error {
	log.Noticef("Starting %s", name)
	err := s.Start(ctx)
	if err == nil {
		return nil
	}
	s.Stop()
	log.Close()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
