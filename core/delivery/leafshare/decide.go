package leafshare

// Facts describe one copy of a message from a leaf node connection, after a mapping or a publish transform.
type Facts struct {
	Arrival
	Share     Share // so far
	Renamed   bool  // its subject differs from the one that the other side has sent
	Clustered bool  // the other side is the hub, and this server is one of a leaf cluster
}

// Groups says which queue groups a copy is for.
type Groups uint8

// The choices.
const (
	NamedGroups Groups = iota // those that the other side has named
	AllGroups
	NoGroups
	// KeptGroups are the groups of a subject that a random transform has kept. The hub's choice holds for a group with
	// members on its side. The entry server serves all others, so that a single draw decides.
	KeptGroups
)

// Route is what a server does with its copy.
type Route struct {
	Skip   bool // the message is left to another server, and the other fields mean nothing
	Share  Share
	Groups Groups
}

// Decide returns the route of a copy. Repeating it with the resulting share changes nothing.
//
// In the examples, a hub sends a message on "a" to the leaf servers L1 and L2, and names the entry group to L1.
func Decide(f Facts) Route {
	elsewhere, random := f.Entry == EntryElsewhere, f.Random != RandomNone
	keptByTransform := f.Random == RandomTransform && !f.Renamed
	unchanged := Route{Share: f.Share}
	switch {
	// The cluster has only just announced "a" in its entry group, so the hub has named that on no connection. Each
	// server serves the groups that its own copy names.
	case f.Entry == EntryNone:
		return unchanged

	// A single server has a transform that keeps "a", and draws whether to add a sample on "b". For "a", the choice of
	// the other side holds.
	case keptByTransform && !f.Clustered:
		return unchanged

	// L2 has that transform. L1 delivers to all plain subscribers and runs the imports, so L2 serves only the groups
	// for which the hub has chosen it.
	case keptByTransform && elsewhere:
		return Route{Share: NoPlain | NoImports, Groups: KeptGroups}

	// L1 has that transform, and delivers "a" in the whole cluster, as it does the sample.
	case keptByTransform:
		return Route{Share: ClusterGroups | ClusterPlain, Groups: KeptGroups}

	// L2 maps "a" to "b" or "c" by weight. It could draw "c" while L1 draws "b", so it leaves the message to L1.
	case random && elsewhere:
		return Route{Skip: true}

	// L1 has that mapping. Its draw holds for every subscriber and group of the cluster.
	case random && f.Clustered:
		return Route{Share: ClusterGroups | ClusterPlain, Groups: AllGroups}

	// A transform on any server has changed only the payload. The other side has chosen the groups of "a".
	case !f.Renamed:
		return unchanged

	// L1 is itself the hub of a leaf node, and has passed a message on to that for the groups of "a" only. The leaf
	// node maps "a" to "b". It also gets a copy for its plain subscribers, so this one has no receiver left.
	case elsewhere && f.Share&NoPlain != 0:
		return Route{Skip: true}

	// L2 maps "a" to "b". It delivers "b" to its own plain subscribers, and leaves groups and imports to L1.
	case elsewhere:
		return Route{Share: NoImports, Groups: NoGroups}

	// L1 maps "a" to "b". It delivers to its own plain subscribers, and to the groups of "b" in the whole cluster.
	case f.Clustered:
		return Route{Share: f.Share | ClusterGroups, Groups: AllGroups}

	// A single leaf server, or a hub, maps "a" to "b". The other side cannot know the groups of "b".
	default:
		return Route{Share: f.Share, Groups: AllGroups}
	}
}
