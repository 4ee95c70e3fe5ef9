package process

import (
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/redact"
)

// privacy defines what a process's output must not reveal. A nil privacy hides nothing.
type privacy struct {
	redactors []*strings.Replacer
	// messages is set once a transform has received messages.
	messages atomic.Bool
}

func (p *privacy) redact(text string) string {
	if p == nil {
		return text
	}
	for _, r := range p.redactors {
		text = r.Replace(text)
	}
	return text
}

// hide removes the secrets from a plugin's error, which may be nil.
func (p *privacy) hide(err error) error {
	if p == nil {
		return err
	}
	for _, r := range p.redactors {
		err = redact.Replace(err, r)
	}
	return err
}

func (p *privacy) hasMessages() bool { return p != nil && p.messages.Load() }

// forDriver returns the endpoint and the privacy for a driver with the given secret settings.
func forDriver(where endpoint, settings *strings.Replacer) (endpoint, *privacy) {
	private := &privacy{redactors: []*strings.Replacer{settings}}
	shared, isProgram := where.(*program)
	if !isProgram {
		return where, private
	}
	if shared.privacy != nil {
		private.redactors = append(private.redactors, shared.privacy.redactors...)
	}
	own := *shared
	own.privacy = private
	return &own, private
}
