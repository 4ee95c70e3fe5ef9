package hold

import "time"

// Subject is the subject in the system account on which servers send each other a [Request] as JSON.
const Subject = "$TRL.hold"

// SettleTime is left to publishers that had chosen the receivers of a message just before a hold.
const SettleTime = 20 * time.Millisecond

// Request starts, renews or releases a hold.
type Request struct {
	ID       string   `json:"id"`
	Account  string   `json:"account,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
	Release  bool     `json:"release,omitempty"`
	// Leaf names the leaf cluster for which a hub holds the subjects. Except has those that it may not receive.
	Leaf   string   `json:"leaf,omitempty"`
	Except []string `json:"except,omitempty"`
	// Imports is what a server holds if the account is inactive there.
	Imports []Import `json:"imports,omitempty"`
}

// Import is the part of a [Request] that arrives through one stream import, in the exporter's terms.
type Import struct {
	Account  string   `json:"account"`
	Subjects []string `json:"subjects"`
	Except   []string `json:"except,omitempty"`
}
