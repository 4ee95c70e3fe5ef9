package tiered

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// A store writes its owner object before its first upload, and never deletes it. So a bucket without it is another
// bucket, also to an older copy of the store, and what is absent there says nothing about the store's objects.

const (
	// acceptToken is what an operator writes into the owner object to declare that this is the store's bucket.
	acceptToken = "accept"
	// startWait is how long Open waits for the owner object. The worker repeats the check before it changes anything.
	startWait = 3 * time.Second
)

var errWrongBucket = errors.New("this is not the bucket that holds the store's messages")

// wrongBucketError is errWrongBucket from Open, with the means to overrule it.
type wrongBucketError struct {
	error
	ownerKey string
	open     func(context.Context) (object.Bucket, error)
}

func (e *wrongBucketError) Unwrap() error { return e.error }

// AcceptLoss declares that this is the store's bucket. `trellis doctor` calls it.
func (e *wrongBucketError) AcceptLoss(ctx context.Context) error {
	opened, err := e.open(ctx)
	if err != nil {
		return err
	}
	return errors.Join(opened.Put(ctx, e.ownerKey, []byte(acceptToken)), opened.Close())
}

// readToken returns the token in the owner object under a prefix, or "" if there is no such object.
func (s *store) readToken(ctx context.Context, prefix string) (string, error) {
	content := make([]byte, format.MaxToken)
	n, err := s.bucket.get(ctx, prefix+ownerName, 0, content)
	token := string(content[:n])
	switch {
	case errors.Is(err, object.ErrNotFound):
		return "", nil
	case err != nil:
		return "", err
	case isAcceptToken(content[:n]):
		return acceptToken, nil
	case !format.IsToken(token):
		err = fmt.Errorf("%w: reading %s: the answer %q is no owner token", storage.ErrRemote, prefix+ownerName, token)
		s.bucket.setMismatch(err)
		return "", err
	}
	return token, nil
}

// isAcceptToken reports whether an owner object has acceptToken, which an operator may have saved with an editor.
func isAcceptToken(content []byte) bool {
	text, err := textfile.Decode(content)
	return err == nil && strings.Trim(string(text), " \r\n") == acceptToken
}

// ownerPrefixes returns the prefixes of which at least one has an owner object in the store's bucket. There are none if
// no record is in an object.
func (s *store) ownerPrefixes() (prefixes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.inventory.head.Prefix
	for _, l := range s.inventory.logs {
		for _, e := range l.extents {
			if e.object.Prefix == own {
				return []string{own}
			}
			if !slices.Contains(prefixes, e.object.Prefix) {
				prefixes = append(prefixes, e.object.Prefix)
			}
		}
	}
	if len(prefixes) == 0 {
		return nil
	}
	return append(prefixes, own) // a copy may have stopped before it wrote its own
}

// checkBucket fails unless the bucket is the one to which the store has uploaded its records.
func (s *store) checkBucket(ctx context.Context) error {
	return s.requireOwner(ctx, s.ownerPrefixes()...)
}

// requireOwner fails unless one of the prefixes, if there are any, has an owner object.
func (s *store) requireOwner(ctx context.Context, prefixes ...string) error {
	for i, prefix := range prefixes {
		token, err := s.readToken(ctx, prefix)
		if err != nil {
			return err
		}
		if token != "" {
			break
		}
		if i == len(prefixes)-1 {
			err = fmt.Errorf("%w: %w: it lacks the owner object %s. Correct the objects block, or put the objects "+
				"back. To go on with this bucket as it is, stop the server and run `trellis doctor -c FILE`",
				storage.ErrRemote, errWrongBucket, prefixes[0]+ownerName)
			s.bucket.setMismatch(err)
			return err
		}
	}
	s.bucket.setMismatch(nil)
	return nil
}

// refuseWrongBucket fails if the object store answers that it lacks the owner object. An outage stops no start.
func (s *store) refuseWrongBucket(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	if err := s.checkBucket(ctx); errors.Is(err, errWrongBucket) {
		return err
	}
	return nil
}
