package exchange

import (
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/accountname"
)

// Kind is the kind of an export or import.
type Kind uint8

// The kinds.
const (
	Streams  Kind = iota // messages, from the exporter to importers
	Services             // requests, from importers to the exporter
)

// String returns the kind's name in the configuration.
func (k Kind) String() string {
	if k == Services {
		return "service"
	}
	return "stream"
}

// Response is the response type of a service.
type Response uint8

// The response types.
const (
	Single  Response = iota // one message
	Several                 // any number of messages, ended by an empty one
	Chunked                 // one message in chunks, ended by an empty one
)

// DefaultThreshold is the default time that a service has to respond.
const DefaultThreshold = 2 * time.Minute

// Export offers subjects of an account to others.
type Export struct {
	Kind    Kind
	Subject string // may contain wildcards
	// Accounts that may import; nil is every account.
	Accounts []string
	// Patterns are the entries of Accounts that stand for all names that match them.
	Patterns []string
	// TokenPosition is the token of Subject, from 1, that must be the importing
	// account's name; 0 is none.
	TokenPosition int
	// Guard requires importers to have a valid token; nil requires none.
	Guard *Guard

	// The remaining fields apply only to services.
	Response   Response
	Threshold  time.Duration // 0 means DefaultThreshold
	Latency    *Latency
	AllowTrace bool
}

// Latency configures the publishing of a service's response times.
type Latency struct {
	Subject string
	// Sampling in percent, 1 to 100; 0 when the headers of a request decide.
	Sampling int
}

// Errors of exports.
var (
	ErrTokenPosition  = errors.New("sublist: invalid subject")
	ErrLatencySubject = errors.New("invalid publish subject")
	ErrLatencyType    = errors.New("bad service response type")
)

// check validates an export.
func (e *Export) check(exporter string) error {
	if e.TokenPosition != 0 && e.tokenOf(e.Subject) != "*" {
		return &ExportError{Account: exporter, Export: e, Err: ErrTokenPosition}
	}
	if e.Latency == nil {
		return nil
	}
	switch {
	case !subject.ValidPublish(e.Latency.Subject), subject.Matches(e.Subject, e.Latency.Subject):
		return &ExportError{Account: exporter, Export: e, Latency: true, Err: ErrLatencySubject}
	case e.Response != Single:
		return &ExportError{Account: exporter, Export: e, Latency: true, Err: ErrLatencyType}
	}
	return nil
}

// tokenOf returns the token of a subject that must name the importer.
func (e *Export) tokenOf(name string) string {
	tokens := strings.Split(name, ".")
	if e.TokenPosition < 1 || e.TokenPosition > len(tokens) {
		return ""
	}
	return tokens[e.TokenPosition-1]
}

// allows reports whether the export authorizes an account's import.
func (e *Export) allows(importer string, i *Import) bool {
	if i.Automatic {
		return true
	}
	if e.Accounts != nil && !accountname.Patterns(e.Patterns).Selects(e.Accounts, importer) {
		return false
	}
	if e.Guard != nil && !e.Guard.admits(importer, i) {
		return false
	}
	return e.TokenPosition == 0 || e.tokenOf(i.Subject) == importer
}
