package main

import "testing"

func TestAuthorizationSuiteMeasuresItsRows(t *testing.T) {
	checkSuite(t, "-authorize -rounds 1 -time 5ms -size 0.01")
}
