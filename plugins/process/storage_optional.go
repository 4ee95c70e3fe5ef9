package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"google.golang.org/grpc/metadata"
)

// withStoreContext adds what a storage driver finds in the context of Open to that of the plugin's stream.
func (o *opening) withStoreContext(ctx context.Context) context.Context {
	if o.contract != proto.Storage {
		return ctx
	}
	state := frame.StoreContext{
		Existing: o.existing.Load(), Limit: o.space.Limit(), MaxWaste: o.space.MaxWaste, ReadOnly: o.readOnly,
		Probe: o.probe, Claim: o.claim,
	}
	header := frame.AppendQuestion(nil, &frame.Question{Call: frame.Open, Context: state})
	return metadata.AppendToOutgoingContext(ctx, frame.StoreContextHeader, string(header))
}

func featuresOf(opened *pluginpb.Opened) frame.StoreFeatures {
	var reply frame.Reply
	_ = frame.ReadReply(opened.GetOpening(), frame.Open, &reply) // begin reports a malformed frame
	return reply.Features
}

// running returns the open session, or nil while the plugin is down.
func (s *supervisor) running() *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || s.current.gone() {
		return nil
	}
	return s.current
}

// Features returns what the running plugin has announced, or the last one that was written to.
func (s *store) Features() frame.StoreFeatures {
	_, written := s.current()
	return featuresOf(cmp.Or(s.running(), written).opened)
}

// ReloadCredentials lets the plugin check new credentials. After commit it uses them, as do its successors. A plugin
// that is down checks nothing: the old credentials may be why it cannot open the store.
func (s *store) ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error) {
	next := option.WriteJSON(settings.Written())
	changed := !bytes.Equal(next.Text, s.opening.settings.Load().Text)
	if changed {
		s.opening.privacy.add(settings.Redactor())
	}
	prepare := &frame.Question{Call: frame.PrepareCredentials, Settings: next.Text}
	preparedIn, _ := s.responding(ctx) // nil while it is down
	if err := s.tell(ctx, preparedIn, prepare); err != nil {
		return nil, err
	}
	return func() {
		s.opening.settings.Store(&next)
		current := s.running()
		var err error
		if current != preparedIn {
			err = s.tell(context.Background(), current, prepare)
		}
		if err == nil {
			err = s.tell(context.Background(), current, &frame.Question{Call: frame.CommitCredentials})
		}
		if err != nil {
			s.log.Error("The plugin keeps its old credentials until it restarts", "error", err)
		}
	}, nil
}

// AnnounceShutdown tells the plugin that the server has begun to shut down, if the plugin has asked for that.
func (s *store) AnnounceShutdown(ctx context.Context) error {
	if !s.Features().Shutdown {
		return nil
	}
	return s.ask(ctx, &frame.Question{Call: frame.AnnounceShutdown}, new(frame.Reply))
}

// tell makes a call without a result in a session, unless that is nil.
func (s *store) tell(ctx context.Context, current *session, q *frame.Question) error {
	if current == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timing.close)
	defer cancel()
	reply, err := s.askIn(ctx, current, q)
	if err != nil {
		return s.opening.privacy.hide(callError(ctx, err))
	}
	return s.opening.privacy.hide(reply.Failure)
}

// Adopt moves an open, persistent store from another plugin to this one. After an error the other plugin continues.
func (d *storageDriver) Adopt(ctx context.Context, open storage.Store) error {
	s, ok := open.(*store)
	if !ok {
		return errors.New("another runtime needs a restart")
	}
	if err := s.restart(context.WithoutCancel(ctx), s.opening.privacy.cover(d.endpoint)); err != nil {
		return fmt.Errorf("%s: %w", d.endpoint, err)
	}
	s.forget()
	d.track(s.supervisor)
	return nil
}
