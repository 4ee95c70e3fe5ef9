package claim

import (
	"context"
	"errors"
	"fmt"
)

// ErrOwned is returned by Open if a running process owns the store.
var ErrOwned = errors.New("it belongs to a running server")

// An error of Open may wrap one of these beside ErrOwned. Without one, a server that starts waits as long as a
// shutdown of the owner could take, and then gives up for good.
var (
	// ErrServing says that the owner is known to be serving. A server that starts gives up at once.
	ErrServing = errors.New("the owner is serving")
	// ErrTemporary says that the owner will end by itself, or may have ended. A server that starts waits for that, and
	// never gives up for good.
	ErrTemporary = errors.New("the owner may be gone soon")
	// ErrLeaving is an ErrTemporary for an owner that is known to be ending. A server that waits for any other owner
	// gives it the time to restart.
	ErrLeaving = fmt.Errorf("%w, since it is ending", ErrTemporary)
)

// Role is the kind of program that opens a store.
type Role uint8

// The roles.
const (
	None      Role = iota // there is no claim
	Command               // a command that writes
	Server                // a server that starts or reloads
	Member                // a server of a group that is being upgraded, which succeeds an owner without a claim
	Candidate             // any other server of a cluster
	Returning             // a running server that was refused, or whose store was taken over
	Standby               // any other server of a fault tolerance group
)

// Claim describes who opens a store.
type Claim struct {
	Role Role
	// Key identifies the claimant to its successors. It has no line break, and may be empty.
	Key string
	// Succeeds has the keys of owners that have ended or must give way, one on each line. They are not asked.
	Succeeds string
	// Epoch is the latest epoch of the store that the claimant's state directory has recorded, or 0.
	Epoch uint64
	// Polls says that the claimant lists an empty range of documents every second, unless the store watches itself.
	// Once these calls end, a store in another process must not tell other claimants that its owner still runs.
	Polls bool
	// AnnouncesShutdown says that the claimant calls the store's method AnnounceShutdown(context.Context) error, if it
	// has one, when it begins a shutdown after which the store has no owner.
	AnnouncesShutdown bool
}

type contextKey struct{}

// With returns a context for opening a store with a claim.
func With(ctx context.Context, c Claim) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// From returns the claim of a context, whose role is [None] if there is none.
func From(ctx context.Context) Claim {
	c, _ := ctx.Value(contextKey{}).(Claim)
	return c
}
