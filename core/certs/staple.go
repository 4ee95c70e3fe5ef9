package certs

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ocsp"
)

// staple is the proof that one certificate of ours was not revoked, which is shown
// with it. Once started it is renewed by a goroutine of its own until it is
// stopped.
type staple struct {
	stapleSource
	env     *Environment
	asker   *asker
	answer  atomic.Pointer[answer]
	end     context.CancelFunc
	watched chan struct{} // closed when the goroutine has ended
}

// stapleSource is where a staple comes from.
type stapleSource struct {
	file         string // of the certificate, for the log
	leaf, issuer *x509.Certificate
	responders   []string
	kept         string // file that keeps the answer over restarts, empty for none
	strict       bool   // the server is not to run with a revoked certificate
}

// folderOfStaples in the directory for data; the same as nats-server's, and so are
// the names and the contents of the files.
const folderOfStaples = "ocsp"

// fileOfStaple returns the file that keeps the answer about a certificate.
func fileOfStaple(storeDir string, leaf *x509.Certificate) string {
	if storeDir == "" {
		return ""
	}
	sum := sha256.Sum256(leaf.Raw)
	return filepath.Join(storeDir, folderOfStaples, hex.EncodeToString(sum[:]))
}

// askTimeout is how long responders may take for a staple.
const askTimeout = 30 * time.Second

// obtain gives the staple its first answer: the one that was kept if it still
// holds and is good, else a fresh one.
func (s *staple) obtain(ctx context.Context) error {
	a, err := readKept(s.kept, s.leaf, s.issuer)
	if err != nil || (validity{}).check(a, s.env.Clock.Now()) != nil || a.Status != ocsp.Good {
		if a, err = s.ask(ctx); err != nil {
			return fmt.Errorf("bad OCSP status update for certificate at '%s': %w", s.file, err)
		}
	}
	if s.strict && a.Status != ocsp.Good {
		return s.refusal(a)
	}
	s.answer.Store(a)
	return nil
}

func (s *staple) refusal(a *answer) error {
	return fmt.Errorf("found existing OCSP status for certificate at '%s': %s", s.file, statusText(a.Status))
}

func (s *staple) ask(ctx context.Context) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return s.asker.ask(ctx, s.responders, s.leaf, s.issuer, validity{})
}

// current is what to staple now: nothing once the last answer no longer holds. A
// client that insists on a proof then refuses us, the others go on.
func (s *staple) current() []byte {
	a := s.answer.Load()
	if (validity{}).check(a, s.env.Clock.Now()) != nil {
		return nil
	}
	return a.raw
}

// start begins to watch over the staple.
func (s *staple) start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.end, s.watched = cancel, make(chan struct{})
	go s.watch(ctx)
}

// stop ends the watch and waits for it.
func (s *staple) stop() {
	s.end()
	<-s.watched
}

// watch renews the staple when half of its time is over, and more and more seldom
// while that fails.
func (s *staple) watch(ctx context.Context) {
	defer close(s.watched)
	delay := s.received(s.answer.Load())
	for failures := 0; ; {
		fired, release := s.env.Clock.After(delay)
		select {
		case <-ctx.Done():
			release()
			return
		case <-fired:
		}
		a, err := s.ask(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			delay = retryDelay(failures)
			failures++
			s.env.Log.Errorf("No new OCSP status of certificate '%s', retrying in %s: %v", s.file, delay, err)
		case s.strict && a.Status == ocsp.Unknown:
			// The authority has lost its memory, which says nothing about the certificate.
			delay = retryDelay(failures)
			failures++
			s.env.Log.Errorf("OCSP status of certificate '%s' is unknown, retrying in %s", s.file, delay)
		default:
			failures = 0
			s.answer.Store(a)
			delay = s.received(a)
			if s.strict && a.Status == ocsp.Revoked {
				s.env.Revoked(s.refusal(a))
				return
			}
		}
	}
}

// received logs and keeps an answer, and returns when to ask for the next one.
func (s *staple) received(a *answer) time.Duration {
	delay := renewalDelay(a, s.env.Clock.Now())
	if a.Status == ocsp.Good {
		s.env.Log.Noticef("OCSP status of certificate '%s' is good, next update %s, checking again in %s", s.file, nextUpdate(a), delay)
	} else {
		s.env.Log.Errorf("OCSP status of certificate '%s' is %s, checking again in %s", s.file, statusText(a.Status), delay)
	}
	if err := keep(s.kept, a); err != nil {
		s.env.Log.Warnf("The OCSP status of certificate '%s' could not be saved: %v", s.file, err)
	}
	return delay
}

func nextUpdate(a *answer) string {
	if a.NextUpdate.IsZero() {
		return "at any time"
	}
	return a.NextUpdate.Format(time.RFC3339)
}

const (
	// renewOpenly is when to ask again after an answer that leaves it open.
	renewOpenly = 24 * time.Hour
	// renewSoonest keeps answers of short validity from becoming a burden.
	renewSoonest = time.Second

	retryFirst = 5 * time.Second
	retryLast  = 10 * time.Minute
)

func renewalDelay(a *answer, now time.Time) time.Duration {
	if a.NextUpdate.IsZero() {
		return renewOpenly
	}
	return max(a.NextUpdate.Sub(now)/2, renewSoonest).Round(time.Second)
}

// retryDelay is how long to wait after a failure that others came before.
func retryDelay(failures int) time.Duration {
	return min(retryFirst<<min(failures, 16), retryLast)
}
