package monitor

import "github.com/nats-io/jwt/v2"

// SetOperators sets the JWTs of the trusted operators. It must be called before the monitor serves.
func (m *Monitor) SetOperators(documents []string) { m.operators = documents }

// addOperators fills in the trusted operators from their JWTs.
func (v *Varz) addOperators(documents []string) {
	v.Operators = documents
	for _, document := range documents {
		if claims, err := jwt.DecodeOperatorClaims(document); err == nil {
			v.OperatorClaims = append(v.OperatorClaims, claims)
		}
	}
}
