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

// staple is the OCSP response that is sent with one server certificate. Between start and stop, its own goroutine
// renews it.
type staple struct {
	stapleSource
	env        *Environment
	ocspClient *ocspClient
	response   atomic.Pointer[ocspResponse]
	end        context.CancelFunc
	watched    chan struct{} // closed when the goroutine has ended
}

// stapleSource is where a staple comes from.
type stapleSource struct {
	file         string // of the certificate, for the log
	leaf, issuer *x509.Certificate
	responders   []string
	kept         string // file that saves the response across restarts; empty for none
	strict       bool   // a revoked certificate stops the server
	rules        validity
}

// stapleDir is the subdirectory of the data directory. Its name and files are the same as nats-server's.
const stapleDir = "ocsp"

// stapleFile returns the file that saves the response for a certificate.
func stapleFile(storeDir string, leaf *x509.Certificate) string {
	if storeDir == "" {
		return ""
	}
	sum := sha256.Sum256(leaf.Raw)
	return filepath.Join(storeDir, stapleDir, hex.EncodeToString(sum[:]))
}

// stapleTimeout limits the fetching of a staple.
const stapleTimeout = 30 * time.Second

// obtain sets the first response: the saved one if it is current and good, or else a fresh one.
func (s *staple) obtain(ctx context.Context) error {
	a, err := readSaved(s.kept, s.leaf, s.issuer)
	if err != nil || s.rules.check(a, s.env.Clock.Now()) != nil || a.Status != ocsp.Good {
		a, err = s.ask(ctx)
		if err != nil {
			return fmt.Errorf("bad OCSP status update for certificate at '%s': %w", s.file, err)
		}
	}
	if s.strict && a.Status != ocsp.Good {
		return s.refusal(a)
	}
	s.response.Store(a)
	return nil
}

func (s *staple) refusal(a *ocspResponse) error {
	return fmt.Errorf("found existing OCSP status for certificate at '%s': %s", s.file, statusText(a.Status))
}

func (s *staple) ask(ctx context.Context) (*ocspResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, stapleTimeout)
	defer cancel()
	return s.ocspClient.ask(ctx, s.responders, s.leaf, s.issuer, s.rules)
}

// current returns the response to staple, or nil if it has expired. Only clients that require a staple then fail.
func (s *staple) current() []byte {
	a := s.response.Load()
	if s.rules.check(a, s.env.Clock.Now()) != nil {
		return nil
	}
	return a.raw
}

// start starts renewing the staple.
func (s *staple) start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.end, s.watched = cancel, make(chan struct{})
	go s.watch(ctx)
}

// stop stops the renewal and waits for it.
func (s *staple) stop() {
	s.end()
	<-s.watched
}

// watch renews the staple at half its lifetime, and retries failures with backoff.
func (s *staple) watch(ctx context.Context) {
	defer close(s.watched)
	delay := s.received(s.response.Load())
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
			// The status "unknown" says nothing about the certificate, so keep the old response.
			delay = retryDelay(failures)
			failures++
			s.env.Log.Errorf("OCSP status of certificate '%s' is unknown, retrying in %s", s.file, delay)
		default:
			failures = 0
			s.response.Store(a)
			delay = s.received(a)
			if s.strict && a.Status == ocsp.Revoked {
				s.env.Revoked(s.refusal(a))
				return
			}
		}
	}
}

// received logs and saves a response, and returns the delay until its renewal.
func (s *staple) received(a *ocspResponse) time.Duration {
	delay := renewalDelay(a, s.env.Clock.Now())
	if a.Status == ocsp.Good {
		s.env.Log.Noticef("OCSP status of certificate '%s' is good, next update %s, checking again in %s",
			s.file, nextUpdate(a), delay)
	} else {
		s.env.Log.Errorf("OCSP status of certificate '%s' is %s, checking again in %s",
			s.file, statusText(a.Status), delay)
	}
	if err := saveResponse(s.kept, a); err != nil {
		s.env.Log.Warnf("The OCSP status of certificate '%s' could not be saved: %v", s.file, err)
	}
	return delay
}

func nextUpdate(a *ocspResponse) string {
	if a.NextUpdate.IsZero() {
		return "at any time"
	}
	return a.NextUpdate.Format(time.RFC3339)
}

const (
	// defaultRenewal is the renewal delay of a response without NextUpdate.
	defaultRenewal = 24 * time.Hour
	// minRenewal keeps short-lived responses from causing a flood of requests.
	minRenewal = time.Second

	retryFirst = 5 * time.Second
	retryLast  = 10 * time.Minute
)

func renewalDelay(a *ocspResponse, now time.Time) time.Duration {
	if a.NextUpdate.IsZero() {
		return defaultRenewal
	}
	return max(a.NextUpdate.Sub(now)/2, minRenewal).Round(time.Second)
}

// retryDelay returns the backoff after the given number of earlier failures.
func retryDelay(failures int) time.Duration {
	return min(retryFirst<<min(failures, 16), retryLast)
}
