package main

import "testing"

func TestIndexSuiteMeasuresItsRows(t *testing.T) {
	checkSuite(t, "-index -rounds 1 -time 5ms -size 0.0005")
}
