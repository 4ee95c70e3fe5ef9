package system

import (
	"bytes"
	"fmt"
	"runtime/pprof"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// profilezOptions is the body of a PROFILEZ request.
type profilezOptions struct {
	Name     string        `json:"name"`
	Debug    int           `json:"debug"`              // pprof's debug level; 0 is the binary format
	Duration time.Duration `json:"duration,omitempty"` // only for the cpu profile
}

// profilez is the data of a PROFILEZ response.
type profilez struct {
	Profile []byte `json:"profile"`
	Error   string `json:"error,omitempty"`
}

// maxCPUProfile is the longest duration of a CPU profile.
const maxCPUProfile = 15 * time.Second

// answerProfilez responds with a profile. A CPU profile runs in the background, so that it does not delay other
// requests.
func (s *System) answerProfilez(r *request) {
	var o profilezOptions
	err := decode(r.body, &o)
	if err != nil || o.Name != "cpu" {
		s.serve(r, func() (any, error) { return profile(&o), err })
		return
	}
	// Apply the filter now, while the body is valid.
	if selected, err := s.selected(r); err != nil || !selected || r.reply == "" {
		return
	}
	s.background(func() { s.respond(r, s.profileCPU(o.Duration), nil) })
}

// profile takes one of the runtime's profiles.
func profile(o *profilezOptions) *profilez {
	if o.Name == "" {
		return &profilez{Error: "Profile name not specified"}
	}
	p := pprof.Lookup(o.Name)
	if p == nil {
		return &profilez{Error: fmt.Sprintf("Profile %q not found", o.Name)}
	}
	var text bytes.Buffer
	if err := p.WriteTo(&text, o.Debug); err != nil {
		return &profilez{Error: err.Error()}
	}
	return &profilez{Profile: text.Bytes()}
}

// profileCPU records a CPU profile for d, or until the System is closed.
func (s *System) profileCPU(d time.Duration) *profilez {
	if d <= 0 || d > maxCPUProfile {
		return &profilez{Error: fmt.Sprintf("Duration %s should be between 0s and 15s", d)}
	}
	var text bytes.Buffer
	if err := pprof.StartCPUProfile(&text); err != nil {
		return &profilez{Error: err.Error()}
	}
	wait.SleepOn(s.ctx, s.Clock, d)
	pprof.StopCPUProfile()
	return &profilez{Profile: text.Bytes()}
}
