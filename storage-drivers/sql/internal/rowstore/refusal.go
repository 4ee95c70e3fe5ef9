package rowstore

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage/claim"
)

// ownerRefusal is the error of a claimant that leaves the store to its holder.
type ownerRefusal struct {
	holder  string
	detail  string // continues the holder's name
	outlook error  // an error of package claim that says whether the holder stays, or nil
}

func (r ownerRefusal) Error() string {
	return fmt.Sprintf("%v, %s%s", claim.ErrOwned, holderName(r.holder), r.detail)
}

func (r ownerRefusal) Is(target error) bool {
	return target == claim.ErrOwned || errors.Is(r.outlook, target)
}

// ownedError is the refusal for a holder that has written or answered, and has not said that it is shutting down.
func ownedError(holder string) error {
	other, _ := parseHolder(holder)
	switch other.kind() {
	case commandKind:
		return ownerRefusal{holder, ", which is a `trellis store` command", claim.ErrLeaving}
	case serverKind:
		return ownerRefusal{holder: holder, outlook: claim.ErrServing}
	}
	return ownerRefusal{holder: holder} // it gives the same signs while it shuts down
}

func departingError(holder string) error {
	return ownerRefusal{holder, ", which is shutting down", claim.ErrLeaving}
}

// inferredError is the refusal for a holder that has given no sign of life. A session can outlive its process, or
// belong to another program.
func inferredError(holder string) error {
	return ownerRefusal{holder, ", which may still have a session in the database", claim.ErrTemporary}
}
