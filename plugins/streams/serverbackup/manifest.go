package serverbackup

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/storedir"
)

// The entries of the archive.
const (
	formatEntry      = "format"
	deploymentsEntry = "deployments.backup"
	accountsEntry    = "accounts.jsonl"
	manifestEntry    = "manifest.json"
)

const formatLine = "trellis server backup 1\n"

// Manifest lists the contents of a backup.
type Manifest struct {
	// ID is random. An interrupted restore is recognized by it.
	ID    string `json:"id"`
	Parts []Part `json:"parts"`
	// Time is when the backup began. Releases before 0.10 do not record it.
	Time time.Time `json:"time,omitzero"`
	// Accounts is the number of the resolver's files.
	Accounts int `json:"accounts"`
	// LeftOut describes the server's data that the backup does not have.
	LeftOut []string `json:"left_out,omitempty"`
	// Origin is where the server has run, if its store directory records that.
	Origin *storedir.Workdir `json:"origin,omitempty"`
}

// Part is the backup of one store.
type Part struct {
	// Store is empty for the deployments from the store of the cluster's metadata.
	Store   string `json:"store"`
	Records uint64 `json:"records"`
}

func (p Part) entry() string {
	if p.Store == "" {
		return deploymentsEntry
	}
	return "stores/" + url.QueryEscape(p.Store) + ".backup"
}

// partOf is the inverse of [Part.entry]. It returns false for any other entry.
func partOf(entry string) (Part, bool) {
	escaped := strings.TrimSuffix(strings.TrimPrefix(entry, "stores/"), ".backup")
	name, _ := url.QueryUnescape(escaped) // the comparison below fails after an error
	part := Part{Store: name}
	if entry == deploymentsEntry {
		part.Store = ""
	}
	return part, part.entry() == entry
}

// String names the part in a message.
func (p Part) String() string {
	if p.Store == "" {
		return "deployed transforms"
	}
	return fmt.Sprintf("store %q", p.Store)
}
