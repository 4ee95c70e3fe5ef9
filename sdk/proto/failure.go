package proto

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// sentinels are the errors that the receiver can match with errors.Is.
var sentinels = map[pluginpb.Failure_Kind]error{
	pluginpb.Failure_UNSUPPORTED:     errors.ErrUnsupported,
	pluginpb.Failure_UNKNOWN_ACCOUNT: auth.ErrUnknownAccount,
	pluginpb.Failure_ACCOUNT_EXPIRED: auth.ErrAccountExpired,
	pluginpb.Failure_NOT_GRANTED:     host.ErrNotGranted,
	pluginpb.Failure_CLOSED:          host.ErrClosed,
	pluginpb.Failure_NO_ACCOUNT:      host.ErrNoAccount,
	pluginpb.Failure_NOT_READY:       host.ErrNotReady,
	pluginpb.Failure_LIMIT:           host.ErrLimit,
}

// EncodeFailure encodes an error's text and kind. It returns nil for nil.
func EncodeFailure(err error) *pluginpb.Failure {
	if err == nil {
		return nil
	}
	m := &pluginpb.Failure{Text: strings.ToValidUTF8(err.Error(), "\uFFFD")}
	if document, ok := errors.AsType[*auth.DocumentError](err); ok {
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

// DecodeFailure is the reverse of EncodeFailure. The error has the original's text, and matches the same sentinel or
// *auth.DocumentError.
func DecodeFailure(m *pluginpb.Failure) error {
	if m == nil {
		return nil
	}
	remote := &remoteError{m.GetText(), sentinels[m.GetKind()]}
	if m.GetKind() == pluginpb.Failure_DOCUMENT {
		return &auth.DocumentError{Account: m.GetAccount(), Invalid: m.GetInvalid(), Err: remote}
	}
	return remote
}

// remoteError is an error received from the other process.
type remoteError struct {
	text     string
	sentinel error // the sentinel that it wraps, or nil
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() error { return e.sentinel }
