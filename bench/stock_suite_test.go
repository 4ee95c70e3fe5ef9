package main

import (
	"os/exec"
	"testing"
)

func TestStockSuiteMeasuresEveryKindOfRow(t *testing.T) {
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: the nats command is not installed")
	}
	checkSuite(t, "-stock -server trellis -rounds 1 -size 0.002 -skip always|async|put|leader|^(16|64).waiting")
}

func TestStockSuiteMeasuresTheWorkloadsOfAStore(t *testing.T) {
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: the nats command is not installed")
	}
	checkSuite(t, "-stock -postgres unused -rounds 1 -size 0.01 -run ^on.SQLite")
}
