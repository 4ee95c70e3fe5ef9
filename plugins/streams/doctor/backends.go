package doctor

import (
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// Only a login shows that an authenticator's backend works. So a server still reports an outage that has ended, or an
// unknown state, until its next login.

// Backend has the times before a report at which an authenticator has failed and recovered. Each is 0 if it has not.
type Backend struct {
	Failed    time.Duration `json:"failed,omitempty"` // since its last verdict
	Recovered time.Duration `json:"recovered,omitempty"`
}

// These begin the summary of an authenticator that has only failed since its last verdict.
const (
	loginOutage  = "has failed on every login since "
	unknownState = "is in an unknown state"
)

// endMendedOutages makes a note of each such outage that has ended on another server after this one's last failure. A
// server that has had no outage proves nothing, since only this one may be cut off.
func (e *Evidence) endMendedOutages(findings []Finding) {
	for i := range findings {
		f := &findings[i]
		name, isAuthenticator := strings.CutPrefix(f.Name, "auth:")
		hasFailed := strings.HasPrefix(f.Summary, loginOutage) || strings.HasPrefix(f.Summary, unknownState)
		if !isAuthenticator || !hasFailed {
			continue
		}
		if witness := e.recoveredAfter(f.Server, name); witness != "" {
			f.Condition = diagnosis.Condition{
				State:   diagnosis.Serving,
				Summary: "answers again on server " + witness + ", and has had no login here since its outage",
			}
		}
	}
}

// recoveredAfter returns a server whose authenticator has recovered after its last failure on another one, or "".
func (e *Evidence) recoveredAfter(server, name string) string {
	var failed time.Duration
	for _, r := range e.Reports {
		if r.Server == server {
			failed = r.Backends[name].Failed
		}
	}
	for _, r := range e.Reports {
		if b := r.Backends[name]; b.Failed == 0 && b.Recovered > 0 && b.Recovered < failed {
			return r.Server
		}
	}
	return ""
}
