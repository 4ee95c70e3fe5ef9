//go:build integration

package vnet

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

func TestOwnTimeOfAComputingProcessIsItsProcessorTime(t *testing.T) {
	var stop atomic.Bool
	defer stop.Store(true)
	go func() {
		for !stop.Load() {
			runtime.Gosched()
		}
	}()
	before := cpuTime()
	SleepOwnTime(300*time.Millisecond, nil)
	if used := cpuTime() - before; used < 100*time.Millisecond { // the scheduler's counts are approximate
		t.Errorf("the sleep has ended after %v of processor time", used)
	}
}

func TestOwnTimePassesInAnIdleProcessUntilDone(t *testing.T) {
	done := make(chan struct{})
	if !SleepOwnTime(time.Millisecond, done) {
		t.Error("the sleep has not ended by itself")
	}
	close(done)
	if SleepOwnTime(time.Hour, done) {
		t.Error("an hour has passed")
	}
}
