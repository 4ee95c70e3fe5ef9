package config

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// verifyMode is the value of the option verify: what a listener asks of a client's certificate.
type verifyMode uint8

const (
	verifyOff verifyMode = iota
	verifyRequired
	verifyOptional
)

// String returns the mode as the option writes it.
func (m verifyMode) String() string { return [...]string{"false", "true", "optional"}[m] }

func isOptional(text string) bool { return strings.EqualFold(text, verifyOptional.String()) }

// verifyModeOf returns the mode that a value of the option or its flag stands for. The value may be nil.
func verifyModeOf(v *option.Value) verifyMode {
	switch {
	case v == nil:
		return verifyOff
	case isOptional(v.Text):
		return verifyOptional
	case v.Bool:
		return verifyRequired
	}
	return verifyOff
}

func readVerifyMode(n *option.Node) verifyMode {
	mode := verifyModeOf(n.Value)
	if n.Kind() != option.Bool && mode != verifyOptional {
		n.Errorf("error parsing tls config, expected 'verify' to be a boolean or 'optional'")
	}
	return mode
}

// resolveVerify sets Verify and VerifyOptional from the options that imply them.
func (t *TLS) resolveVerify() error {
	if t.verify == verifyOptional && (t.VerifyAndMap || t.CheckKnownURLs) {
		return errOptionalAndRequired
	}
	if t.VerifyAndMap {
		t.verify = verifyRequired
	}
	t.Verify = t.verify == verifyRequired
	t.VerifyOptional = t.verify == verifyOptional
	return nil
}
