package jwt

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// A directory keeps a file for each JWT that is gone, so that no older one can take its place.
const (
	deletionSuffix = ".deletion" // a signed request to delete accounts
	deletedSuffix  = ".deleted"  // follows ".jwt": a deleted JWT, or the request if nats-server has written it
	expiredSuffix  = ".expired"  // follows ".jwt": a JWT that has expired
)

// maxListings is how often one request is listed. Trellis executes all of it at the first listing, and nats-server only
// the part for the listed account. Without a limit, a sync would grow with the square of a request's accounts.
const maxListings = 100

// indexTombstone reads a file if it is the record of a deletion or an expiry. The JWTs must have been indexed.
func (d *directory) indexTombstone(name string) error {
	kind := filepath.Ext(name)
	key, ofAccount := strings.CutSuffix(name, suffix+kind)
	isOldJWT := ofAccount && (kind == deletedSuffix || kind == expiredSuffix)
	if kind != deletionSuffix && !isOldJWT {
		return nil
	}
	text, err := readText(filepath.Join(d.path, name))
	if err != nil {
		return err
	}
	if gone, err := d.trust.readDocument(text); err == nil {
		_, isBack := d.index[key]
		switch {
		case isBack, d.trust.checkSigner(gone) != nil:
		case kind == expiredSuffix:
			d.expired[key] = gone.issued
		case issuetime.InFuture(gone.issued, d.host.Now()): // it says nothing about the time of the request
		default: // the request may be unknown, but it was not issued before the JWT
			d.noteDeletion(key, &deletion{issued: gone.issued})
		}
		return nil
	}
	claims, err := jwtread.Generic(text, d.trust.issuers)
	if err != nil {
		return err
	}
	request, err := deletionOf(claims, text)
	if err != nil {
		return err
	}
	for _, key := range request.accounts { // also if its signing key has been replaced since
		d.noteDeletion(key, request)
		if e, found := d.index[key]; found && e.issued <= request.issued {
			delete(d.index, key)
			d.host.Log().Warn(fmt.Sprintf("ignored %s of the account resolver: %s deletes it", key+suffix, name))
		}
	}
	return nil
}

// isLatestDeletion reports whether a request adds to what is known about an account.
func (d *directory) isLatestDeletion(key string, request *deletion) bool {
	known := d.deleted[key]
	return known == nil || known.issued < request.issued || known.issued == request.issued && known.text == ""
}

func (d *directory) noteDeletion(key string, request *deletion) {
	if d.isLatestDeletion(key, request) {
		d.deleted[key] = request
	}
}

// checkTombstonesLocked returns an error if a JWT precedes the deletion of its account, or an expired one.
func (d *directory) checkTombstonesLocked(next *document) error {
	if request := d.deleted[next.key]; request != nil && next.issued <= request.issued {
		return fmt.Errorf("jwt was deleted, %w after %s", errOutdated, timeText(request.issued))
	}
	if issued := d.expired[next.key]; next.issued < issued {
		return olderError(next.issued, issued)
	}
	return nil
}

// isNewTo reports whether a store is a directory with neither a trusted JWT nor a tombstone of an account.
func isNewTo(s store, key string) bool {
	d, isDirectory := s.(*directory)
	if !isDirectory {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.index[key].trusted && d.deleted[key] == nil && d.expired[key] == 0
}

// expiredRevocations returns the revocations of an account's expired JWT, if the store has kept a trusted one.
func expiredRevocations(s store, key string) (jwt.RevocationList, error) {
	d, isDirectory := s.(*directory)
	if !isDirectory {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, found := d.expired[key]; !found {
		return nil, nil
	}
	text, err := readText(d.file(key) + expiredSuffix)
	if err != nil {
		return nil, err
	}
	claims, err := d.trust.decode(text)
	if err != nil {
		return nil, err
	}
	return claims.Revocations, nil
}

// remove records a request, and deletes the account's JWT or renames its file if deletes are soft.
func (d *directory) remove(key string, request *deletion) (removed bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, exists := d.index[key]
	corrects := !request.copied && issuetime.Corrects(request.issued, e.issued, d.host.Now())
	if exists && e.trusted && e.issued > request.issued && !corrects {
		return false, errReissued
	}
	// The request is written first, so that the account stays deleted if the process ends before the next step.
	if d.isLatestDeletion(key, request) && d.lastWritten != request {
		if err := fsync.WriteShared(filepath.Join(d.path, request.file), []byte(request.text)); err != nil {
			return false, err
		}
		d.lastWritten = request
	}
	d.noteDeletion(key, request)
	switch {
	case !exists:
		return false, nil
	case d.cache || d.hard:
		return true, errors.Join(d.dropLocked(key), ignoreNotExist(fsync.Dir(d.path)))
	}
	delete(d.index, key)
	return true, ignoreNotExist(fsync.Rename(d.file(key), d.file(key)+deletedSuffix))
}

// expireLocked takes an expired JWT out of the index.
func (d *directory) expireLocked(key string) error {
	if e := d.index[key]; e.trusted {
		d.expired[key] = e.issued
	}
	delete(d.index, key)
	return ignoreNotExist(fsync.Rename(d.file(key), d.file(key)+expiredSuffix))
}

// deletionsLocked lists the deletions that are in effect, and that other servers can verify.
func (d *directory) deletionsLocked() (kept []auth.Kept) {
	listings := make(map[string]int)
	for key, request := range d.deleted { // the order is random, so each account has its turn
		_, isBack := d.index[key]
		if !isBack && d.trust.mayDelete(request.issuer) && listings[request.file] < maxListings {
			listings[request.file]++
			kept = append(kept, auth.Kept{Account: auth.DeletionPrefix + key})
		}
	}
	return kept
}

// expiriesLocked lists the expired JWTs that no later JWT or deletion has replaced.
func (d *directory) expiriesLocked() (kept []auth.Kept) {
	for key, issued := range d.expired {
		_, isBack := d.index[key]
		isDeleted := d.deleted[key] != nil && d.deleted[key].issued >= issued
		if !d.cache && !isBack && !isDeleted && !issuetime.InFuture(issued, d.host.Now()) {
			kept = append(kept, auth.Kept{Account: issuetime.ExpiredPrefix + key})
		}
	}
	return kept
}

// ignoresExpiredLocked reports whether a JWT from another server has expired, and is not to be stored.
func (d *directory) ignoresExpiredLocked(key string, copied *entry) bool {
	if d.cache || !copied.expired(d.host.Now()) {
		return false
	}
	if stored, exists := d.index[key]; exists {
		return stored.issued == copied.issued // the stored one may be the later of the two
	}
	isKnown := d.expired[key] == copied.issued
	isFull := d.limit > 0 && int64(len(d.index)) >= d.limit
	return isKnown || isFull
}
