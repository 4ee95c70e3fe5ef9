package enginetest

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Engine stands in for that of the daemon in the program that test/kit/server builds for replaying. Its command logs are kept above the stores, which
// may therefore be of any driver, and sealed.
type Engine struct {
	*engine.Engine
	stores watched
}

// Open is engine.Open with command logs.
func Open(ctx context.Context, o engine.Options) (*Engine, error) {
	stores := watched{o.Stores, make(map[string]*commands)}
	for _, name := range stores.Names() {
		s, err := o.Stores.Open(ctx, name)
		if err != nil {
			return nil, err
		}
		log := new(commands)
		log.begin(ctx, s)
		_, err = s.Close(ctx)
		log.doubt(err)
		stores.logs[name] = log
	}
	o.Stores = stores
	e, err := engine.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return &Engine{e, stores}, nil
}

// Close is like the function [Close], but panics at a difference: that fails whichever test runs the program.
func (e *Engine) Close(ctx context.Context) error {
	streams := e.Streams()
	if err := e.Engine.Close(ctx); err != nil {
		return err
	}
	if err := verify(streams, e.stores, e.stores.logs); err != nil {
		panic(err)
	}
	return nil
}

// watched are stores whose sessions write command logs.
type watched struct {
	engine.Stores
	logs map[string]*commands // does not change
}

func (w watched) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := w.Stores.Open(ctx, name)
	if log := w.logs[name]; log != nil {
		s.Store = session{s.Store, log}
		return s, err
	}
	for _, log := range w.logs { // a reload has added the store
		log.partial.Store(true)
	}
	return s, err
}

// session gives up its log when the store fails: unlike a driver, it is not always told which batches were committed.
type session struct {
	storage.Store
	log *commands
}

func (s session) Submit(b *storage.Batch, done func(error)) error {
	return s.log.submit(s.Store, b, func(err error) {
		s.log.doubt(err)
		done(err)
	})
}

func (s session) Reopen(ctx context.Context) (storage.Opening, error) {
	s.log.partial.Store(true)
	return s.Store.Reopen(ctx)
}
