package process

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/redact"
)

// privacy defines what a process's output must not reveal. A nil privacy hides nothing.
type privacy struct {
	mu        sync.Mutex // guards redactors, which only grows
	redactors []*strings.Replacer
	// messages is set once a transform has received messages.
	messages atomic.Bool
}

// add hides further secrets.
func (p *privacy) add(redactors ...*strings.Replacer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.redactors = append(p.redactors, redactors...)
}

func (p *privacy) all() []*strings.Replacer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.redactors
}

func (p *privacy) redact(text string) string {
	if p == nil {
		return text
	}
	for _, r := range p.all() {
		text = r.Replace(text)
	}
	return text
}

// hide removes the secrets from a plugin's error, which may be nil.
func (p *privacy) hide(err error) error {
	if p == nil {
		return err
	}
	for _, r := range p.all() {
		err = redact.Replace(err, r)
	}
	return err
}

func (p *privacy) hasMessages() bool { return p != nil && p.messages.Load() }

// forDriver returns the endpoint and the privacy for a driver with the given secret settings.
func forDriver(where endpoint, settings *strings.Replacer) (endpoint, *privacy) {
	private := &privacy{redactors: []*strings.Replacer{settings}}
	return private.cover(where), private
}

// cover adds the secrets of an endpoint, and returns a copy of it whose output is redacted.
func (p *privacy) cover(where endpoint) endpoint {
	shared, isProgram := where.(*program)
	if !isProgram {
		return where
	}
	if shared.privacy != nil {
		p.add(shared.privacy.all()...)
	}
	own := *shared
	own.privacy = p
	return &own
}
