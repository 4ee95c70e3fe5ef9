package pulse

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators that announce each tick by its number.
type Driver struct{}

var (
	faulty = option.Switch("faulty").Doc("Fail with every tick.")
	table  = option.NewTable(faulty)
)

// Describe implements auth.Driver.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name: "pulse", Summary: "announces each tick", Options: table, Tick: time.Second,
		Reads: []auth.AttemptField{auth.ReadsUser}, CacheKey: []auth.AttemptField{auth.ReadsUser},
	}
}

// Open implements auth.Driver.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	return &authenticator{host: h, faulty: faulty.Get(settings)}, nil
}

type authenticator struct {
	auth.NoAccounts
	host   host.Host
	faulty bool
	ticks  atomic.Int64
}

// Authenticate lets everybody in who says a name.
func (*authenticator) Authenticate(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.User == "" {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: attempt.User, Key: attempt.User}}, nil
}

// Tick implements auth.Ticker.
func (a *authenticator) Tick(context.Context) error {
	if a.faulty {
		return errors.New("out of beat")
	}
	return a.host.Announce(host.Change{Key: strconv.FormatInt(a.ticks.Add(1), 10)})
}

// Close implements auth.Authenticator.
func (*authenticator) Close(context.Context) error { return nil }
