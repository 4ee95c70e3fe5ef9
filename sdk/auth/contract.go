package auth

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver opens authenticators. One Driver value serves the whole process and is safe for concurrent use.
//
// Life cycle: Describe may be called at any time, even without Open, and always returns the same description. Open is
// called once per generation: at start, and on each reload that changes the driver's settings. The new Authenticator is
// opened while the old one is still in use, and the old one is closed when its last call has returned. A failed Open
// leaves nothing behind.
type Driver interface {
	Describe() Description
	Open(ctx context.Context, settings *option.Settings, h host.Host) (Authenticator, error)
}

// Authenticator verifies the credentials of connections. Authenticate is called concurrently from many goroutines,
// never from one that serves a connection's traffic, and must return when ctx ends. Close is called once, after every
// Authenticate call has returned. [Accounts] reports the accounts that the driver defines, and [Ticker] runs its
// periodic work.
type Authenticator interface {
	Authenticate(ctx context.Context, attempt *Attempt) (Verdict, error)
	Accounts
	Ticker
	Close(ctx context.Context) error
}

// Description describes a driver.
type Description struct {
	Name    string // the name in the configuration, in lower case
	Summary string // one line for listings
	// Reads lists the fields of an attempt that the driver uses. The host clears the other fields that an AttemptField
	// names.
	Reads []AttemptField
	// CacheKey lists the fields that determine the verdict. At any one time, attempts that are equal in these fields,
	// and in Type, Proxy and Default, must get the same verdict. The host makes one call for such attempts if they are
	// concurrent, and caches the verdict if the configuration enables that. Of Remote, only the IP address counts. If
	// CacheKey is empty, the driver is called for every attempt. It must be empty if the driver reads signatures or
	// declares Reviews or KeepsDocuments; see Validate.
	CacheKey []AttemptField
	// Tick is the interval between calls of [Ticker.Tick], at least one second. 0 means never.
	Tick time.Duration
	// Options describes the driver's settings. It may be nil if there are none.
	Options      *option.Table
	Capabilities Capability
	// AuthorizesWith names an option without which the capability Authorizes does not apply. It may be empty.
	AuthorizesWith string
}

// Capability is a bit set of optional driver features. The host uses only the features that a driver declares, and
// never detects one by type assertion.
type Capability uint32

// The capabilities.
const (
	// NeedsNonce makes INFO carry a nonce while an authenticator of this driver is open.
	NeedsNonce Capability = 1 << iota
	// Reevaluates makes a reload authenticate this driver's live connections again, with their original credentials.
	Reevaluates
	// Rereads makes every reload open the driver again, because its settings refer to external state that may have
	// changed, such as files.
	Rereads
	// ResolvesAccounts means that the driver's identities are bound to accounts that it defines itself, and that
	// Resolve returns.
	ResolvesAccounts
	// KeepsDocuments means that the driver stores account documents, and implements Document, Save, List and Delete.
	KeepsDocuments
	// Reviews makes the host call the driver for every attempt, even one that an earlier driver has accepted or
	// rejected. Attempt.Judged holds the earlier verdict. Returning NotMine keeps that verdict, and any other outcome
	// replaces it.
	Reviews
	// Authorizes means that the driver's authenticators implement [Authorizer].
	Authorizes
)
