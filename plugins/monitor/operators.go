package monitor

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/algorithm"
)

// SetOperators sets the JWTs of the trusted operators.
func (m *Monitor) SetOperators(documents []string) { m.operators.Store(&documents) }

func (m *Monitor) trustedOperators() (documents []string, all []*jwt.OperatorClaims) {
	if set := m.operators.Load(); set != nil {
		documents = *set
	}
	for _, document := range documents {
		if claims, err := jwt.DecodeOperatorClaims(document); err == nil {
			all = append(all, claims)
		}
	}
	return documents, all
}

// keyAlgorithms returns the algorithms of the trusted keys and of the server's own key.
func keyAlgorithms(trusted []string, operators []*jwt.OperatorClaims) (names []string) {
	keys := slices.Clone(trusted)
	for _, o := range operators {
		keys = append(append(keys, o.Subject), o.SigningKeys...)
	}
	for _, of := range algorithm.PostQuantum {
		if slices.ContainsFunc(keys, func(key string) bool { return nkeys.Algorithm(key) == of }) {
			names = append(names, algorithm.Name(of))
		}
	}
	return append(names, algorithm.Name(nkeys.AlgEd25519))
}

// invalidOperators returns a failure for each operator, unless the JWT of one is valid now.
func (m *Monitor) invalidOperators() (failures []HealthError) {
	fail := func(operator, state string, at int64) {
		when := time.Unix(at, 0).UTC().Format(time.RFC3339)
		text := fmt.Sprintf("trusted operator %q JWT %s %s", operator, state, when)
		failures = append(failures, HealthError{Type: HealthConnection, Error: text})
	}
	now := m.source.Now().Unix()
	_, operators := m.trustedOperators()
	for _, o := range operators {
		switch {
		case o.Expires > 0 && o.Expires <= now:
			fail(o.Subject, "expired at", o.Expires)
		case o.NotBefore > now:
			fail(o.Subject, "is not valid before", o.NotBefore)
		default:
			return nil
		}
	}
	return failures
}
