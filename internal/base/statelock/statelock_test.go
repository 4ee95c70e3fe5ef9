//go:build unix

package statelock

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestServerWaitsForAnExaminationAndThenKeepsOthersOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		unlock, err := Examine(dir)
		if err != nil {
			t.Fatal(err)
		}
		if free, err := IsFree(dir); free || err != nil {
			t.Errorf("during an examination, IsFree returns %v, %v", free, err)
		}
		time.AfterFunc(5*time.Second, unlock)
		server, err := Acquire(dir)
		if err != nil {
			t.Fatal(err)
		}

		began := time.Now()
		if _, err := Acquire(dir); !errors.Is(err, ErrInUse) {
			t.Errorf("a second server gets %v", err)
		}
		if _, err := Examine(dir); !errors.Is(err, ErrInUse) {
			t.Errorf("an examination gets %v", err)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("they have waited %v for a running server", waited)
		}

		server.Close()
		if free, err := IsFree(dir); !free || err != nil {
			t.Errorf("after the server has stopped, IsFree returns %v, %v", free, err)
		}
	})
}

func TestExaminationThatHangsStillKeepsAServerOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		unlock, err := Examine(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer unlock()
		if _, err := Acquire(dir); !errors.Is(err, ErrInUse) {
			t.Errorf("the server gets %v", err)
		}
	})
}
