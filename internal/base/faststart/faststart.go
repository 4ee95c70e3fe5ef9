package faststart

import (
	"crypto/ed25519"
	"os"
	"runtime/debug"
	"time"
)

const (
	// startPercent makes the first goal 16 MB.
	startPercent = 400
	// startDuration is how long startPercent lasts. A longer start loses little to the collector.
	startDuration = 100 * time.Millisecond
)

func init() {
	postponeCollection()
	go ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
}

func postponeCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}
	ordinary := debug.SetGCPercent(startPercent)
	time.AfterFunc(startDuration, func() { restore(ordinary) })
}

// restore ends startPercent, and keeps any other setting that the program has made since.
func restore(ordinary int) {
	current := debug.SetGCPercent(ordinary)
	if current != startPercent {
		debug.SetGCPercent(current)
	}
}
