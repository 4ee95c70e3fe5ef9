package main

import "testing"

func TestStreamingSuiteMeasuresBothServers(t *testing.T) {
	checkSuite(t, "-streaming -rounds 1 -time 5ms -warmup 0 -skip cluster")
}
