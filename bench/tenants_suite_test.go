package main

import "testing"

func TestTenantSuiteMeasuresItsRows(t *testing.T) {
	checkSuite(t, "-tenants -rounds 1 -time 5ms -size 0.01")
}
