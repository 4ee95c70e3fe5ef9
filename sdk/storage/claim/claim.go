package claim

import (
	"context"
	"errors"
)

// ErrOwned is returned by Open if a running process owns the store.
var ErrOwned = errors.New("it belongs to a running server")

// Role is the kind of program that opens a store.
type Role uint8

// The roles.
const (
	None      Role = iota // there is no claim
	Command               // a command that writes
	Server                // a server that starts or reloads
	Member                // a server that succeeds the owner in a cluster or fault tolerance group
	Candidate             // a server of such a group that has not seen the group own the store
	Returning             // a running server that was refused, or whose store was taken over
)

// Claim describes who opens a store.
type Claim struct {
	Role Role
	// Key identifies the claimant to its successors. It may be empty.
	Key string
	// Succeeds, if not empty, is the Key of an owner that has ended or must give way. It is not asked.
	Succeeds string
	// Epoch is the latest epoch of the store that the claimant's state directory has recorded, or 0.
	Epoch uint64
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
