package transform

import "strings"

// Hooks is a set of points on the message path where a transformer can run.
type Hooks uint8

// The hooks.
const (
	// OnPublish runs on messages that a connection publishes, after account mappings and the permission check, and
	// before any delivery.
	OnPublish Hooks = 1 << iota
	// OnImport and OnExport run on messages that cross accounts: stream messages, which go from exporter to importer,
	// and service requests, which go the other way. OnImport runs in the importing account, with that account's
	// subject. OnExport runs in the exporting account.
	OnImport
	OnExport
	// OnDeliver runs before a message is sent to subscribers, in their account. The transformer is called once for all
	// subscribers, unless it reads who they are.
	OnDeliver
	// OnIngest runs before a message is stored in a stream.
	OnIngest

	allHooks = OnPublish | OnImport | OnExport | OnDeliver | OnIngest
)

var hookNames = []string{"publish", "import", "export", "deliver", "ingest"}

// HookNamed returns the hook with the given configuration name, in any letter case.
func HookNamed(name string) (hook Hooks, ok bool) {
	for i, known := range hookNames {
		if strings.EqualFold(known, name) {
			return 1 << i, true
		}
	}
	return 0, false
}

// HookNames returns the configuration names of all hooks.
func HookNames() []string { return append([]string(nil), hookNames...) }

// String returns the configuration names of the hooks, joined by "+".
func (h Hooks) String() string { return bitNames(uint8(h), hookNames) }

// bitNames joins the names of the bits that are set.
func bitNames(bits uint8, names []string) string {
	var set []string
	for i, name := range names {
		if bits&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	return strings.Join(set, "+")
}
