package module

import "encoding/json"

// PeerAnswer is what another server has answered to Host.AskPeers.
type PeerAnswer struct {
	Server string // its name
	// Data is the JSON result of the endpoint, unless Err is set.
	Data json.RawMessage
	// Err is the endpoint's error, or why the server has not answered. Its text follows the server's name.
	Err error
}
