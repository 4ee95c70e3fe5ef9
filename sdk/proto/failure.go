package proto

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// sentinels are the errors that mean something to whoever gets them.
var sentinels = map[pluginpb.Failure_Kind]error{
	pluginpb.Failure_UNSUPPORTED:     errors.ErrUnsupported,
	pluginpb.Failure_UNKNOWN_ACCOUNT: auth.ErrUnknownAccount,
	pluginpb.Failure_ACCOUNT_EXPIRED: auth.ErrAccountExpired,
	pluginpb.Failure_NOT_GRANTED:     host.ErrNotGranted,
	pluginpb.Failure_CLOSED:          host.ErrClosed,
	pluginpb.Failure_NO_ACCOUNT:      host.ErrNoAccount,
}

// EncodeFailure encodes an error with what it means; nil is absent.
func EncodeFailure(err error) *pluginpb.Failure {
	if err == nil {
		return nil
	}
	m := &pluginpb.Failure{Text: strings.ToValidUTF8(err.Error(), "\uFFFD")}
	var document *auth.DocumentError
	if errors.As(err, &document) {
		m.Kind = pluginpb.Failure_DOCUMENT
		m.Account = document.Account
		m.Invalid = document.Invalid
		return m
	}
	for kind, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			m.Kind = kind
		}
	}
	return m
}

// DecodeFailure is the reverse of EncodeFailure: the error has the same text, and is what
// the original was.
func DecodeFailure(m *pluginpb.Failure) error {
	if m == nil {
		return nil
	}
	told := &toldError{m.GetText(), sentinels[m.GetKind()]}
	if m.GetKind() == pluginpb.Failure_DOCUMENT {
		return &auth.DocumentError{Account: m.GetAccount(), Invalid: m.GetInvalid(), Err: told}
	}
	return told
}

// toldError is an error of the other side.
type toldError struct {
	text string
	is   error // nil for an error that means nothing in particular
}

func (e *toldError) Error() string { return e.text }

func (e *toldError) Unwrap() error { return e.is }
