package main

import "testing"

func TestConsoleSuiteMeasuresEveryPage(t *testing.T) {
	checkSuite(t, "-console -rounds 1 -time 1ms -size 0.001 -skip cluster")
}
