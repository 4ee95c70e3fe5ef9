package rowstore

import (
	"fmt"

	"github.com/trellismq/trellis/sdk/option"
)

// TrustDurability is an option of the drivers that connect to a server.
var TrustDurability = option.Switch("trust_durability").
	Doc("Accepts a database whose settings look unsafe, because its storage makes commits durable in another way.")

// CheckDurabilityOptions refuses trust_durability beside a value of sync that gives durability up.
func CheckDurabilityOptions(n *option.Node, settings *option.Settings) {
	if TrustDurability.Get(settings) && Sync.Get(settings) == SyncInterval {
		n.Errorf("trust_durability cannot be combined with sync = %q, which can lose acknowledged messages: "+
			"remove sync", SyncInterval)
	}
}

// NotDurable returns the refusal of a database. found names the unsafe settings, and whenSafe has whole sentences about
// the cases in which those settings lose nothing.
func NotDurable(found, whenSafe string) error {
	return fmt.Errorf("the server may lose what it has committed: %s. "+
		"If it is durable in another way, set `trust_durability: true` beside the connection string. %s "+
		"Otherwise correct the database's settings. If a crash may lose acknowledged messages, "+
		"a store of the `storage` block can also have sync = %q", found, whenSafe, SyncInterval)
}
