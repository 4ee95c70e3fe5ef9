package config

import (
	"cmp"
	"slices"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/option"
)

// Default lengths of lines, in bytes.
const (
	defaultControlLine = 4096
	longConnectLine    = 64 << 10
)

// ConnectLine returns the length of the longest CONNECT line of a client, in bytes.
func (o *Options) ConnectLine() int64 {
	line := cmp.Or(o.Limits.MaxControlLine, defaultControlLine)
	if line >= defaultControlLine && (o.takesJWTs() || o.takesPostQuantumKeys()) {
		line = max(line, longConnectLine)
	}
	return cmp.Or(o.Limits.MaxConnectLine, line)
}

func (o *Options) takesJWTs() bool {
	hasOperator := len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0
	hasCallout := o.Authorization != nil && o.Authorization.Callout != nil
	hasJWTDriver := slices.ContainsFunc(o.Auth, func(a *Authenticator) bool { return a.Driver == "jwt" })
	return hasOperator || hasCallout || hasJWTDriver
}

// takesPostQuantumKeys reports whether a login may have such a key or its signature.
func (o *Options) takesPostQuantumKeys() bool {
	for _, user := range o.AccountUsers() {
		if isPostQuantumKey(user.NKey) {
			return true
		}
	}
	if l := o.LeafNodes; l != nil && l.Authorization != nil && isPostQuantumKey(l.Authorization.NKey) {
		return true
	}
	if o.Proxies != nil && slices.ContainsFunc(o.Proxies.Trusted, isPostQuantumKey) {
		return true
	}
	return slices.ContainsFunc(o.Operator.AllowedAlgorithms, algorithm.IsPostQuantum) ||
		slices.ContainsFunc(o.Auth, func(a *Authenticator) bool { return holdsPostQuantumKey(a.Config) })
}

// holdsPostQuantumKey searches the settings of a driver, which may be nil.
func holdsPostQuantumKey(v *option.Value) bool {
	if v == nil {
		return false
	}
	return isPostQuantumKey(v.Text) || slices.ContainsFunc(v.List, holdsPostQuantumKey) ||
		slices.ContainsFunc(v.Fields, func(f option.Field) bool { return holdsPostQuantumKey(f.Value) })
}

// isPostQuantumKey is cheap for the short keys of many users, since each request for /varz asks about all of them.
func isPostQuantumKey(text string) bool {
	const classicalLength = 56
	return len(text) > classicalLength && nkeys.Algorithm(text).IsPostQuantum()
}
