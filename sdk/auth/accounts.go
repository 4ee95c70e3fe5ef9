package auth

import (
	"context"
	"errors"
)

// Accounts is the part of an [Authenticator] that defines accounts by documents, such as account JWTs. The host calls
// Resolve only if the driver declares [ResolvesAccounts], and the other methods only if it declares [KeepsDocuments]. A
// driver with neither capability embeds [NoAccounts].
//
// All methods are called concurrently, never from a goroutine that serves a connection's traffic, and must return when
// ctx ends. A method that the authenticator's settings do not allow returns [errors.ErrUnsupported].
type Accounts interface {
	// Resolve returns the account, after verifying that its document is authentic and currently valid. It fails with
	// ErrUnknownAccount, ErrAccountExpired, a *DocumentError, or the error from fetching the document.
	Resolve(ctx context.Context, account string) (*Account, error)
	// Document returns the stored document, whether or not it is currently valid.
	Document(ctx context.Context, account string) ([]byte, error)
	// Save stores a document. Unless account is empty, the document must be for that account. The error is a
	// *DocumentError if the document is at fault.
	Save(ctx context.Context, account string, document []byte, by Origin) (Saved, error)
	// List returns the stored documents, ordered by account.
	List(ctx context.Context) ([]Kept, error)
	// Delete executes a signed request to delete accounts. It returns the accounts that it deleted, even with an error.
	Delete(ctx context.Context, request []byte) (Deleted, error)
}

// Origin is the source of a document that is saved.
type Origin uint8

// The origins.
const (
	// Pushed means that an administrator sent the document. A driver should refuse one that is older than the
	// stored one, with a *DocumentError.
	Pushed Origin = iota
	// Copied means that the document comes from another server. It is saved only if it is newer than the stored one.
	Copied
)

// Saved is the result of [Accounts.Save].
type Saved struct {
	Account string // the document's account; empty if it cannot be determined
	// Skipped is set if the driver stores documents only for accounts that are in use, and this account is not.
	Skipped bool
	// Changed is set if the account's definition may have changed.
	Changed bool
}

// DeletionPrefix, before the name of an account, names the signed request that has deleted it. A driver that keeps such
// requests lists them with a zero sum, and returns them as documents. The host copies them to other servers, whose
// drivers execute them in Save.
const DeletionPrefix = "-"

// Kept describes one stored document in the result of [Accounts.List].
type Kept struct {
	Account string
	Sum     [32]byte // SHA-256 of the document
}

// Deleted is the result of [Accounts.Delete].
type Deleted struct {
	By       string   // the key that signed the request; empty if the request is malformed
	Accounts []string // the accounts that were deleted
	Failed   int      // number of accounts that could not be deleted
}

// Errors of account resolution.
var (
	// ErrUnknownAccount means that there is no document for the account.
	ErrUnknownAccount = errors.New("account jwt not found")
	// ErrAccountExpired means that the account's document has expired.
	ErrAccountExpired = errors.New("account expired")
)

// DocumentError says that a document cannot be used.
type DocumentError struct {
	// Account is the account that the document names, or empty if it names none.
	Account string
	// Invalid is set if the document can be parsed but fails validation.
	Invalid bool
	Err     error
}

// Error returns only the cause. The caller adds the context.
func (e *DocumentError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *DocumentError) Unwrap() error { return e.Err }

// NoAccounts implements Accounts for a driver that defines no accounts. Embed it in the authenticator.
type NoAccounts struct{}

var _ Accounts = NoAccounts{}

// Resolve is not supported.
func (NoAccounts) Resolve(context.Context, string) (*Account, error) {
	return nil, errors.ErrUnsupported
}

// Document is not supported.
func (NoAccounts) Document(context.Context, string) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// Save is not supported.
func (NoAccounts) Save(context.Context, string, []byte, Origin) (Saved, error) {
	return Saved{}, errors.ErrUnsupported
}

// List is not supported.
func (NoAccounts) List(context.Context) ([]Kept, error) { return nil, errors.ErrUnsupported }

// Delete is not supported.
func (NoAccounts) Delete(context.Context, []byte) (Deleted, error) {
	return Deleted{}, errors.ErrUnsupported
}
