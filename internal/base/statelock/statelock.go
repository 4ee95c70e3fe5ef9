package statelock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
)

// Name is the file that is locked.
const Name = "trellis.lock"

const (
	// maxWait bounds the wait for an examination, which may itself wait for a database.
	maxWait      = time.Minute
	pollInterval = 10 * time.Millisecond
)

// ErrInUse means that another process has the lock.
var ErrInUse = errors.New("in use by another process, perhaps a running server")

// Acquire locks a state directory until the result is closed, or the process ends.
func Acquire(dir string) (*flock.Flock, error) {
	leave := takeTurn(dir, maxWait)
	defer leave()
	return lockFile(dir)
}

// Examine locks a state directory for a short look. Others wait for unlock, and do not fail.
func Examine(dir string) (unlock func(), err error) {
	leave := takeTurn(dir, maxWait)
	lock, err := lockFile(dir)
	if err != nil {
		leave()
		return nil, err
	}
	return func() {
		_ = lock.Close() // nothing was written
		leave()
	}, nil
}

// IsFree reports whether no process has the lock. It creates nothing, and does not wait for an examination to end.
func IsFree(dir string) (bool, error) {
	leave := takeTurn(dir, pollInterval)
	defer leave()
	lock := flock.New(filepath.Join(dir, Name), flock.SetFlag(os.O_RDONLY))
	defer lock.Close() //nolint:errcheck // nothing was written
	return lock.TryRLock()
}

// takeTurn locks the directory itself. Only the lock of the file protects data, so the caller goes on without a turn
// after the limit, and on a file system that cannot lock a directory.
func takeTurn(dir string, limit time.Duration) (leave func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	turn := flock.New(dir, flock.SetFlag(os.O_RDONLY))
	_, _ = turn.TryLockContext(ctx, pollInterval)
	return func() { _ = turn.Close() }
}

func lockFile(dir string) (*flock.Flock, error) {
	lock := flock.New(filepath.Join(dir, Name))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("locking the state directory: %w", err)
	}
	if !locked {
		return nil, fmt.Errorf("the state directory %s is %w", dir, ErrInUse)
	}
	return lock, nil
}
