package frame

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/host"
)

// Calls from a guest to the broker, one for each such method of host.Host and host.Services. The comments list the
// [Appeal] fields and, after the arrow, the [Ruling] fields that each call uses.
const (
	Announce  Call = 64 + iota // Change ->
	Server                     // -> Server
	Ask                        // Request -> Data
	Sign                       // Data -> Data
	Seal                       // Data, Key -> Data
	Unseal                     // Data, Key -> Data
	Lookup                     // Bucket, Key -> Data, Found
	Increment                  // Key, Delta, TTL -> Count
)

// Calls that do what would take a guest too much fuel or code. Only an authenticator may verify a password.
const (
	SHA256         Call = 72 + iota // Data -> Data
	HMAC                            // Data, Key -> Data, with SHA-256
	VerifyPassword                  // Data (the password), Key (the hash) -> Found, if they match
	TopicLevel                      // Data -> Data; see auth.TopicLevel
	KeyToken                        // Data -> Data; see auth.KeyToken
)

// Appeal is a request from a guest to the broker.
type Appeal struct {
	Call    Call
	Change  host.Change
	Request host.Request
	Data    []byte
	Key     string
	Bucket  string
	Delta   int64
	TTL     time.Duration
}

// Ruling is the broker's response to an [Appeal].
type Ruling struct {
	Failure error
	Server  host.Server
	Data    []byte
	Found   bool
	Count   int64
}

// AppendAppeal appends a frame with a request to the broker.
func AppendAppeal(b []byte, a *Appeal) []byte {
	r, start := beginFields(b, a.Call), len(b)
	appeal(&r, a)
	return r.finish(start)
}

// ReadAppeal decodes a request to the broker. Byte slices point into the frame.
func ReadAppeal(b []byte, a *Appeal) error {
	r := fieldCodec{reading: true}
	call, err := r.open(b)
	if err != nil {
		return err
	}
	a.Call = call
	appeal(&r, a)
	return r.err
}

// AppendRuling appends a frame with the broker's response.
func AppendRuling(b []byte, call Call, a *Ruling) []byte {
	r, start := beginFields(b, call), len(b)
	ruling(&r, a)
	return r.finish(start)
}

// ReadRuling decodes the broker's response. Byte slices point into the frame.
func ReadRuling(b []byte, a *Ruling) error {
	r := fieldCodec{reading: true}
	if _, err := r.open(b); err != nil {
		return err
	}
	ruling(&r, a)
	return r.err
}

func appeal(r *fieldCodec, a *Appeal) {
	r.text(1, &a.Change.Account)
	r.text(2, &a.Change.Key)
	r.text(3, &a.Request.Account)
	r.text(4, &a.Request.Subject)
	header(r, 5, &a.Request.Header)
	r.bytes(6, &a.Request.Body)
	r.bytes(7, &a.Data)
	r.text(8, &a.Key)
	r.text(9, &a.Bucket)
	integer(r, 10, &a.Delta)
	integer(r, 11, &a.TTL)
}

func ruling(r *fieldCodec, a *Ruling) {
	failure(r, 1, &a.Failure)
	r.bytes(2, &a.Data)
	r.text(3, &a.Server.ID)
	r.text(4, &a.Server.Name)
	r.text(5, &a.Server.Version)
	r.text(6, &a.Server.Host)
	r.text(7, &a.Server.Cluster)
	r.texts(8, &a.Server.Tags)
	r.text(9, &a.Server.XKey)
	r.flag(10, &a.Found)
	integer(r, 11, &a.Count)
}

// header encodes or decodes message headers as a list of names and values, sorted by name.
func header(r *fieldCodec, number uint16, v *map[string]string) {
	type entry struct{ name, value string }
	var entries []entry
	for _, name := range slices.Sorted(maps.Keys(*v)) {
		entries = append(entries, entry{name, (*v)[name]})
	}
	list(r, number, &entries, func(r *fieldCodec, e *entry) {
		r.text(1, &e.name)
		r.text(2, &e.value)
	})
	if !r.reading {
		return
	}
	*v = nil
	if len(entries) > 0 {
		*v = make(map[string]string, len(entries))
	}
	for _, e := range entries {
		(*v)[e.name] = e.value
	}
}
