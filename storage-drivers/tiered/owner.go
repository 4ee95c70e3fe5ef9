package tiered

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// ownerName is the object under a store's prefix that holds the token of the store that may change it.
const ownerName = "owner"

// claim is the worker's knowledge of the owner object.
type claim struct {
	probed    time.Time // when it was last read
	rotated   time.Time // when this worker last wrote it
	announced time.Time // when a token that is not yet written entered the manifest; zero if there is none
}

func (s *store) owner() (owner format.Owner, objects int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inventory.head.Owner, len(s.inventory.objects)
}

func (w *worker) setOwner(ctx context.Context, owner format.Owner) error {
	return w.commit(ctx, func(u *update) { u.owner = owner })
}

func (s *store) newToken() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return format.Token{Nonce: rand.Text()[:format.NonceLength], Mount: s.mount, Grace: s.inventory.grace}.String()
}

// ping checks that the object store answers a store without a prefix.
func (w *worker) ping(ctx context.Context) error {
	_, err := w.bucket.get(ctx, w.basePrefix+ownerName, 0, make([]byte, 1))
	if err != nil && !errors.Is(err, object.ErrNotFound) {
		return err
	}
	w.bucket.setMismatch(nil)
	w.probed = time.Now()
	return nil
}

// probe checks from time to time that the object store answers, and that the prefix is still the store's own.
func (w *worker) probe(ctx context.Context) error {
	if time.Since(w.probed) < probeTicks*w.tick && !w.bucket.readsFail() {
		return nil
	}
	if owner, _ := w.owner(); owner.Prefix != "" {
		return w.checkOwner(ctx, w.rotated.IsZero())
	}
	return w.ping(ctx)
}

// verifyOwner makes sure that the store has a prefix of its own. It precedes all uploads and deletions.
func (w *worker) verifyOwner(ctx context.Context) error {
	return w.checkOwner(ctx, time.Since(w.rotated) >= rotationTicks*w.tick)
}

// checkOwner moves to a new prefix unless the current one is the store's own. With rotate it replaces the token, so
// that an older copy of the local store does not know it.
func (w *worker) checkOwner(ctx context.Context, rotate bool) error {
	owner, _ := w.owner()
	token, reason, err := w.disowned(ctx, owner)
	if err != nil {
		return err
	}
	if token == "" {
		if err := w.checkBucket(ctx); err != nil {
			return err
		}
	}
	w.bucket.setMismatch(nil)
	if reason != "" {
		return w.fork(ctx, owner, reason)
	}
	w.maintainLeases(ctx)
	if w.announced.IsZero() && (rotate || token == "" || token == acceptToken) {
		owner.Tokens = [2]string{token, w.newToken()}
		if err := w.setOwner(ctx, owner); err != nil {
			return err
		}
		w.announced = time.Now()
	}
	// A token is written once a power loss can no longer take it from the manifest.
	if w.announced.IsZero() || token != "" && time.Since(w.announced) < w.syncDelay {
		return nil
	}
	return w.writeToken(ctx, owner)
}

// disowned returns the token in the bucket, and the reason why the prefix is not the store's own, if there is one.
func (w *worker) disowned(ctx context.Context, owner format.Owner) (token, reason string, err error) {
	name, configured := strings.CutPrefix(owner.Prefix, w.basePrefix)
	switch {
	case owner.Prefix == "":
		err = w.ping(ctx) // a store that cannot upload stays an ordinary local store
		return "", "it has none", err
	case owner.Place != w.place:
		return "", "the local store is a copy", nil
	case !configured || strings.Count(name, "/") != 1:
		return "", "the configured prefix has changed", nil
	}
	token, err = w.readToken(ctx, owner.Prefix)
	if err != nil {
		return "", "", err
	}
	w.probed = time.Now()
	if token != "" && token != acceptToken && token != owner.Tokens[0] && token != owner.Tokens[1] {
		reason = "a clone or a newer copy of the local store has used the prefix"
	}
	return token, reason, nil
}

func (w *worker) writeToken(ctx context.Context, owner format.Owner) error {
	if err := w.bucket.put(ctx, owner.Prefix+ownerName, []byte(owner.Tokens[1])); err != nil {
		return err
	}
	w.announced = time.Time{}
	w.rotated = time.Now()
	return nil
}

// fork moves to a new prefix. The objects under the old one are read until they are copied, and never changed.
func (w *worker) fork(ctx context.Context, old format.Owner, reason string) error {
	w.mu.Lock()
	w.inventory.grace = format.Grace{} // no other store has objects under the new prefix
	w.mu.Unlock()
	owner := format.Owner{
		Prefix: w.basePrefix + strings.ToLower(rand.Text()) + "/", Place: w.place, Tokens: [2]string{1: w.newToken()},
	}
	if err := w.setOwner(ctx, owner); err != nil {
		return err
	}
	w.announced = time.Now()
	w.mu.Lock()
	borrowed := len(w.inventory.objects)
	for _, o := range w.inventory.objects {
		w.inventory.review[o] = true
	}
	w.mu.Unlock()
	w.leaseDue = time.Time{}
	w.maintainLeases(ctx)
	if borrowed > 0 {
		w.log.Warn("The store takes a new prefix and copies its objects there; it leaves the old ones in place",
			"reason", reason, "old", old.Prefix, "new", owner.Prefix, "objects", borrowed)
	} else {
		w.log.Info("The store takes a prefix for its objects", "prefix", owner.Prefix)
	}
	return w.writeToken(ctx, owner)
}
