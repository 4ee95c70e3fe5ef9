//go:build simulation

package simulation

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// script is a compiled-in transform driver that stands for a user's script. It has the same hooks, grants and host
// services. A real one would need a WASM compilation at every start of a server, which costs more than a whole run.
type script struct {
	name      string // of the driver
	expansion int
	waits     bool // it sends requests
	// handle gives a message its result.
	handle func(call) error
}

var scripts []script

// call is one message in a script.
type call struct {
	transform.Message
	hook   transform.Hooks
	ctx    context.Context
	host   host.Host
	index  int // in the batch
	answer *transform.Answer
}

// setCard gives the message another card.
func (c call) setCard(card string) {
	m := parseMessage(c.Payload)
	m.Card = card
	c.answer.Replace(transform.Change{}.WithPayload(m.payload()))
}

func (s script) Describe() transform.Description {
	d := transform.Description{
		Name: s.name, Summary: "a script of the simulation", Expansion: s.expansion, Options: option.NewTable(),
		Reads: transform.Subject | transform.Payload, Writes: transform.Payload,
	}
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		d.Hooks |= hook
	}
	if s.waits {
		d.Capabilities = transform.Waits
	}
	return d
}

func (s script) Open(_ context.Context, _ *option.Settings, h host.Host) (transform.Transformer, error) {
	return openScript{s, h}, nil
}

type openScript struct {
	script
	host host.Host
}

func (openScript) Close(context.Context) error { return nil }

func (s openScript) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for i, m := range batch.Messages {
		c := call{Message: m, hook: batch.Hook, ctx: ctx, host: s.host, index: i, answer: answer}
		if err := s.handle(c); err != nil {
			return err
		}
	}
	return nil
}
