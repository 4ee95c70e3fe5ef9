package moody

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Poison is the token and the subject for which the drivers fail.
const Poison = "poisonous"

var errInjected = errors.New("a fault was injected")

// Auth is the token driver, but fails for [Poison].
type Auth struct{ token.Driver }

// Open implements auth.Driver.
func (d Auth) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	inner, err := d.Driver.Open(ctx, settings, h)
	return authenticator{inner}, err
}

type authenticator struct{ auth.Authenticator }

func (a authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.Token == Poison {
		return auth.Verdict{}, errInjected
	}
	return a.Authenticator.Authenticate(ctx, attempt)
}

// Transform is the mapping driver, but fails in the middle of a batch where it comes to [Poison].
type Transform struct{ mapping.Driver }

// Open implements transform.Driver.
func (d Transform) Open(ctx context.Context, settings *option.Settings, h host.Host) (transform.Transformer, error) {
	inner, err := d.Driver.Open(ctx, settings, h)
	return transformer{inner}, err
}

type transformer struct{ transform.Transformer }

func (t transformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	at := slices.IndexFunc(batch.Messages, func(m transform.Message) bool { return string(m.Subject) == Poison })
	if at < 0 {
		return t.Transformer.Transform(ctx, batch, answer)
	}
	before := *batch
	before.Messages = batch.Messages[:at]
	return errors.Join(t.Transformer.Transform(ctx, &before, answer), errInjected)
}
