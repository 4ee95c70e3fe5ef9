package selector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Author is the client that has created or last updated a consumer. It is stored with the consumer.
type Author struct {
	Account string `json:"account"`
	User    string `json:"user,omitempty"`
	// Connection is empty if the user is unknown too, as for a request from a leaf node or another account.
	Connection auth.ConnectionType `json:"connection,omitempty"`
}

// AuthorOf returns the author of a request.
func AuthorOf(client *api.ClientInfo) Author {
	types := map[string]auth.ConnectionType{
		"nats": auth.Standard, "websocket": auth.WebSocket, "mqtt": auth.MQTT, "module": auth.Module,
	}
	return Author{Account: client.Account, User: client.User, Connection: types[client.Type]}
}

var errUnknownAuthor = errors.New("deliver transforms depend on the client, and the server does not know the one " +
	"that configured this consumer: send its configuration from a client of the account, to a server with JetStream")

// checkAuthor returns an error if the author's view cannot be determined.
func (s *Selector) checkAuthor() error {
	if t := s.env.Transforms; s.readsContent() && s.Author.Connection == "" && t != nil &&
		t.VariesByClient(s.Author.Account) {
		return errUnknownAuthor
	}
	return nil
}

// view is what transforms have made of one stored message.
type view struct {
	parts     []transform.Message // none if it was dropped, rejected or filtered out, or a transform has failed
	changed   bool                // by the last pass
	failed    bool
	obstacle  pipeline.ObstacleKind // that has caused the failure
	tooCostly bool                  // the failure is that of the filter
	rejection string                // by the consumer's transform
}

// workspace holds the stored messages of one call and their views. It is pooled, so that an idle consumer keeps none.
type workspace struct {
	inputs []transform.Message
	views  []view
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

// load sets the inputs and the views for some records. Without transformed, the views are the stored messages.
// Large outputs end the views early, but not before the first.
func (s *Selector) load(ctx context.Context, records []storage.Record, transformed bool) error {
	s.workspace = workspaces.Get().(*workspace)
	s.refusal = nil
	if s.invalid != nil {
		return s.invalid
	}
	s.inputs = slices.Grow(s.inputs, len(records))
	for i := range records {
		r := &records[i]
		s.inputs = append(s.inputs, transform.Message{Subject: r.Subject, Header: r.Header, Payload: r.Payload})
		s.views = append(s.views, view{parts: s.inputs[i : i+1]})
	}
	if !transformed || !s.env.Broker.MayWithhold() {
		return nil
	}
	if err := s.checkAuthor(); err != nil {
		return err
	}
	ctx = budget.With(ctx, budget.Preview(true))
	if s.Author.Account != s.env.Account {
		if err := s.passHook(ctx, transform.OnExport, s.env.Account); err != nil {
			return err
		}
		if err := s.passHook(ctx, transform.OnImport, s.Author.Account); err != nil {
			return err
		}
	}
	to := runner.Recipient{User: s.Author.User, Type: s.connection()}
	return s.pass(s.Author.Account, false, func(b runner.Batch) error {
		return s.env.DelegateOf(s.Author.Account).Deliver(ctx, to, b)
	})
}

// dropViews ends a call that load has begun.
func (s *Selector) dropViews() {
	clear(s.inputs)
	clear(s.views[:len(s.inputs)])
	s.inputs, s.views = s.inputs[:0], s.views[:0]
	workspaces.Put(s.workspace)
	s.workspace = nil
}

func (s *Selector) connection() auth.ConnectionType {
	return cmp.Or(s.Author.Connection, auth.Standard)
}

// passHook takes the views through the export or import transforms of an account.
func (s *Selector) passHook(ctx context.Context, hook transform.Hooks, account string) error {
	return s.pass(account, false, func(b runner.Batch) error { return s.env.DelegateOf(account).Run(ctx, hook, b) })
}

// stage returns the consumer's transform as it is installed now.
func (s *Selector) stage() (stage passage.Stage, release func(), err error) {
	if s.env.Transforms == nil {
		return stage, nil, fmt.Errorf("%s: this server has no transforms", metakey.Transform)
	}
	stage, release, err = s.env.Transforms.ConsumerStage(s.env.Account, s.Spec.Transform)
	if err != nil {
		return stage, nil, fmt.Errorf("%s: %w", metakey.Transform, err)
	}
	return stage, release, nil
}

// reshape takes the views through the consumer's transform.
func (s *Selector) reshape(ctx context.Context) error {
	stage, release, err := s.stage()
	if err != nil {
		return err
	}
	defer release()
	at := pipeline.HookPoint{Hook: transform.OnDeliver, Account: s.env.Account, Connection: s.connection()}
	if s.Author.Account == s.env.Account {
		at.Subscriber = s.Author.User
	}
	chain := pipeline.NewChain(pipeline.New([]pipeline.Stage{pipeline.Stage(stage)}, nil), at)
	chain.IgnoresOrigins = true // only the origins that the pipeline's transforms select are protected from forgery
	run := pipeline.NewRun(chain, runOwner{ctx, s.env})
	defer run.Release()
	return s.pass(s.env.Account, true, func(b runner.Batch) error {
		for _, m := range b.Messages {
			run.Add(m, 0, 0, pipeline.MaxOutputs)
		}
		run.Execute(ctx)
		for n, r := range run.Results(b.Messages, b.Copies) {
			if !b.Result(n, r) {
				break
			}
		}
		return ctx.Err()
	})
}

// runOwner implements [pipeline.Owner] for a consumer's transform. A consumer makes one call at a time, so the bytes
// that wait need no limit of their own.
type runOwner struct {
	ctx context.Context
	env *env.Stream
}

func (o runOwner) MaxPayload() int64 { return int64(o.env.Broker.MaxPayload()) }

func (o runOwner) Wait(int64) (context.Context, func(), error) { return o.ctx, func() {}, nil }

func (o runOwner) Report(stage string, err error) {
	o.env.Log.Error("A consumer's transform has failed", "transform", stage, "error", err)
}
