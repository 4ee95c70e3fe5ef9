package accountserver

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/config"
)

// Run serves until ctx ends. It calls load at the start and whenever again gets a
// signal; options that cannot be read then leave the server as it is.
func Run(ctx context.Context, load func() (*Options, error), again <-chan os.Signal, stderr io.Writer) error {
	current, log, err := begin(ctx, load, stderr)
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
		case <-again:
			log.Noticef("Reloading the configuration")
			next, nextLog, err := prepare(load, stderr)
			if err != nil {
				log.Errorf("Reload failed, keeping the previous configuration: %v", err)
				continue
			}
			current.Stop()
			log.Close()
			current, log = next, nextLog
			if err := start(ctx, current, log); err != nil {
				return err
			}
		}
	}
}

// begin makes a server and starts it.
func begin(ctx context.Context, load func() (*Options, error), stderr io.Writer) (*Server, *logging.Log, error) {
	s, log, err := prepare(load, stderr)
	if err != nil {
		return nil, nil, err
	}
	return s, log, start(ctx, s, log)
}

// prepare makes a server with a log of its own.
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

// start starts a server; one that does not start is stopped.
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
