package guest

import (
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Drivers are the drivers that a guest serves: at most one for each contract.
type Drivers struct {
	// Version is the plugin's version, in any format.
	Version string

	Auth      auth.Driver
	Storage   storage.Driver
	Transform transform.Driver
}

// served holds the drivers that were passed to Serve.
//
//lint:ignore U1000 only the module's exports read it, and they are built only for wasip1
var served Drivers

// Serve registers the guest's drivers, and returns true. Call it once, in the initialiser of a package-level variable,
// because main does not run in a guest.
func Serve(d Drivers) bool {
	served = d
	return true
}
