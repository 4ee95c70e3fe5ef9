package serverbackup

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/config"
)

// These extend the request for a backup on the admin socket.
const (
	// AllParameter is the query parameter that asks for the whole server.
	AllParameter = "all"
	// SizeHeader holds the approximate size of such a backup, in bytes.
	SizeHeader = "Trellis-Size"
	// LeftOutHeader holds the result of [Omissions] for the backup of one store.
	LeftOutHeader = "Trellis-Left-Out"
)

// Omissions names what the backup of one store lacks, given the server's other durable stores. It may return "".
func Omissions(o *config.Options, others []string) string {
	var names []string
	for _, name := range others {
		names = append(names, Part{Store: name}.String())
	}
	if ResolverDir(o) != "" {
		names = append(names, "the account JWTs")
	}
	return strings.Join(names, ", ")
}

// NotConfigured is the error for a store that holds logs, and has left the configuration.
func NotConfigured(store string) error {
	return fmt.Errorf("store %q holds data, but is not configured: configure it, or back up the others with --store",
		store)
}
