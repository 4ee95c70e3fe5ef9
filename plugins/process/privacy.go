package process

import (
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/redact"
)

// privacy says what a process's output must not show. A nil privacy hides nothing.
type privacy struct {
	redactors []*strings.Replacer
	// messages is set once a transform has been shown messages.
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

// hide removes the secrets from an error of the plugin's, which may be nil.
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

// forDriver returns the place at which a driver with some settings runs, and its privacy.
func forDriver(where place, settings *strings.Replacer) (place, *privacy) {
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
