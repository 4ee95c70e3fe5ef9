package serverbackup

import (
	"net/http"
	"net/url"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

const (
	// ClearTextParameter is the query parameter that asks for a backup without encryption.
	ClearTextParameter = "clear-text"
	// VerifierHeader holds a key that opens this backup alone. The command that receives it may lack the stores' keys.
	VerifierHeader = "Trellis-Verifier"
)

// Sealing says how the parts of one backup are encrypted. By default, each has the key of its store, if there is one.
type Sealing struct {
	ClearText bool
	verifier  []byte
}

// NewSealing returns a Sealing whose result [Sealing.Keys] opens.
func NewSealing(clearText bool) Sealing { return Sealing{clearText, seal.RandomKey()} }

// RequestedSealing is NewSealing for a request on the admin socket. It puts the verifier into the response.
func RequestedSealing(query url.Values, response http.Header) Sealing {
	s := NewSealing(query.Has(ClearTextParameter))
	response.Set(VerifierHeader, string(s.verifier))
	return s
}

// Keys opens what s has sealed.
func (s Sealing) Keys() transfer.Keys { return transfer.KeysOf(s.verifier) }

// Of returns the seal for the backup of a store.
func (s Sealing) Of(source *store.Store) transfer.Seal {
	if s.ClearText {
		return transfer.Seal{}
	}
	return transfer.Seal{Store: source.Name(), Master: source.Master(), Verifier: s.verifier}
}
