package outage

import (
	"crypto/tls"
	"errors"
	"net"
)

type unreachable struct{ error }

func (u unreachable) Unwrap() error { return u.error }

// Unreachable returns an error with the text and the chain of err, for which IsUnreachable reports true.
func Unreachable(err error) error { return unreachable{err} }

// IsUnreachable reports whether a call has failed before a backend could read it, so that its input is not the cause.
func IsUnreachable(err error) bool {
	if failed, found := errors.AsType[*net.OpError](err); found {
		return failed.Op == "dial" || failed.Op == "proxyconnect"
	}
	return errors.As(err, new(unreachable)) || errors.As(err, new(*tls.CertificateVerificationError))
}

type unavailable struct{ error }

func (u unavailable) Unwrap() error { return u.error }

// Unavailable returns an error with the text and the chain of err, for which IsUnavailable reports true.
func Unavailable(err error) error { return unavailable{err} }

// IsUnavailable reports whether a backend has been reached, and has answered that it serves no one.
func IsUnavailable(err error) bool { return errors.As(err, new(unavailable)) }
