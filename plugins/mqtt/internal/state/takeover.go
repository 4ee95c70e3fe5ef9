package state

import (
	"maps"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/session"
)

// A connection finishes before the next one with its client ID begins: it processes the input that has arrived,
// publishes its will and stores its state. If it is on another server, the new connection asks that server to release
// the session. It goes on without that if the server does not answer, or does not know the request. The old server
// then learns of the takeover from the new record, and a [fence] keeps it from undoing anything.

const (
	// flapWindow is the time after a takeover in which a further one is refused, and the delay of that refusal.
	flapWindow = time.Second

	// releasePrefix and the hash of a server's name form the subject of the request. Its body is the hash of the client
	// ID, a blank, and the release token of the record that the sender has read. The server subscribes in a queue group
	// with a random name, which its records have, so its next process is not asked for the sessions of this one.
	releasePrefix = responsePrefix + "release."
	// The server answers within releaseProgress. After releaseBusy, the request is repeated.
	releaseDone, releaseBusy = "done", "busy"
	releaseProgress          = 100 * time.Millisecond
	// releaseTimeout is how long a server that is silent delays a CONNECT.
	releaseTimeout = time.Second
	// releasePoll is the time between two checks whether that server is gone, or has been silent to others for so long.
	releasePoll = 2 * releaseProgress
)

// replaceLocal closes an earlier connection on this server, and waits until it has stored its state.
func (s *Session) replaceLocal() error {
	a := s.account
	old := a.liveSession(s.hash)
	if old == nil {
		return nil
	}
	if old.id != s.id && !old.closed.Load() {
		return s.collisionError()
	}
	old.yield(func() {
		a.manager.config.Log.Warnf("%s - Replacing old client %q since both have the same client ID %q",
			s.conn, old.conn.String(), s.id)
	})
	s.displaces = old.evicted.Load()
	if !a.awaitFinished(old) {
		return s.busyError()
	}
	return nil
}

// yield closes the connection for another one, after its input. If its client has left in good order behind that
// input, that is no takeover, and announce is not called.
func (s *Session) yield(announce func()) {
	s.markAwaited()
	s.conn.AwaitInput()
	if s.closed.Load() {
		return
	}
	s.account.noteTakeover(s.hash)
	announce()
	s.evict(ErrTakenOver)
}

// yieldToRemote is yield, in the background, for a connection on another server. Only the first call counts.
func (s *Session) yieldToRemote() {
	s.yielding.Do(func() { go s.yield(s.logRemoteTakeover) })
}

func (s *Session) logRemoteTakeover() {
	s.account.manager.config.Log.Warnf(
		"%s - Closing because a remote connection has started with the same client ID: %q", s.conn, s.id)
}

// closeSuperseded is yieldToRemote after another server has replaced or deleted the record. It may have done so for a
// new connection, or because the cluster has given this server up.
func (s *Session) closeSuperseded() {
	s.yielding.Do(func() {
		go func() {
			if s.isGivenUp() {
				s.closeGivenUp()
			} else {
				s.yield(s.logRemoteTakeover)
			}
		}()
	})
}

// evict closes the connection because it has lost its session.
func (s *Session) evict(cause error) {
	wasEvicted := s.evicted.Swap(true)
	if !wasEvicted {
		s.client.Disconnect(cause)
		s.Close(Disconnection{})
	}
}

// loadReleasedRecord is loadRecord, once another server that still uses the session has released it.
func (s *Session) loadReleasedRecord() (*record, uint64, error) {
	a := s.account
	stored, seq, err := a.loadRecord(s.hash)
	if stored == nil || stored.ID != s.id || a.manager.stored(stored) {
		return stored, seq, err
	}
	isConnected := stored.Disconnected.IsZero()
	if !isConnected && stored.Client == nil || !a.takesRelease(stored) {
		return stored, seq, nil
	}
	s.displaces = isConnected
	deadline := a.manager.now().Add(session.MaxTakeoverWait + 2*a.requester.timeout())
	answer := a.requestRelease(stored)
	for answer == releaseBusy {
		if a.manager.now().After(deadline) {
			return nil, 0, s.busyError()
		}
		answer = a.requestRelease(stored)
	}
	if answer != releaseDone && isConnected {
		a.fenceWill(stored.ReleaseToken)
	}
	return a.loadRecord(s.hash)
}

// takesRelease reports whether the server that has stored a record is there, and knows the request. A request cannot
// tell, because any subscriber with a wildcard counts as a responder.
func (a *account) takesRelease(r *record) bool {
	return r.ReleaseToken != "" && validLiteral(r.Origin) &&
		a.manager.config.Broker.Listens(a.name, releasePrefix+r.Origin, r.ReleaseQueue)
}

// requestRelease returns the answer of the server that has stored a record, or "" if there is none.
func (a *account) requestRelease(r *record) string {
	var answer string
	answered, b := make(chan struct{}), newBatch()
	request := releaseRequest{Hash(r.ID), r.ReleaseToken}.encode()
	a.requester.request(b, "RL", releasePrefix+r.Origin, nil, nil, request, func(body []byte, _ error) {
		answer = string(body)
		close(answered)
	})
	a.requester.send(b)
	deadline := a.manager.now().Add(releaseTimeout)
	for !a.manager.wait(answered, releasePoll) {
		if !a.takesRelease(r) || a.isSilent(r.Origin) || a.manager.closing.Load() {
			return ""
		}
		if !a.manager.now().Before(deadline) {
			a.noteSilent(r.Origin, answered)
			return ""
		}
	}
	return answer
}

// noteSilent notes that a server has left a request unanswered for releaseTimeout. ended is closed with that request.
func (a *account) noteSilent(server string, ended <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	put(&a.mu.silent, server, ended)
}

func (a *account) isSilent(server string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	ended := a.mu.silent[server]
	return ended != nil && !isClosed(ended)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// releaseRequest asks for the session with the hash of a client ID, if its record has the token.
type releaseRequest struct{ hash, token string }

func (r releaseRequest) encode() []byte { return []byte(r.hash + " " + r.token) }

func parseReleaseRequest(body string) (r releaseRequest, isValid bool) {
	hash, token, _ := strings.Cut(body, " ")
	return releaseRequest{hash, token}, hash != "" && token != ""
}

// handleRelease answers requestRelease. It blocks.
func (a *account) handleRelease(reply, body string) {
	request, isValid := parseReleaseRequest(body)
	if !isValid || !strings.HasPrefix(reply, responsePrefix) { // a client may name other reply subjects
		return
	}
	answer := releaseDone
	if s := a.liveSession(request.hash); s != nil && s.hasStoredToken(request.token) {
		s.yieldToRemote()
		if !a.manager.wait(s.finished, releaseProgress) {
			answer = releaseBusy
		}
	} else if a.isReporting(request.hash) {
		a.manager.sleep(releaseProgress)
		answer = releaseBusy
	}
	a.acknowledge(reply, []byte(answer))
}

// hasStoredToken reports whether the connection's record has a release token. Otherwise the sender of the token has
// not read the record, or its request is late and the client has come back since.
func (s *Session) hasStoredToken(token string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.record != nil && s.record.ReleaseToken == token
}

// noteRemoteRecord closes the connection of a session of which another server has stored a newer record.
func (a *account) noteRemoteRecord(hash string, seq uint64) {
	s := a.liveSession(hash)
	if s == nil {
		return
	}
	s.remoteSeq.Store(max(seq, s.remoteSeq.Load()))
	if s.superseded() {
		s.closeSuperseded()
	}
}

func (a *account) noteTakeover(hash string) {
	now := a.manager.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.takeovers[hash] = now
}

func (a *account) recentlyTakenOver(hash string) bool {
	now := a.manager.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	at, ok := a.mu.takeovers[hash]
	return ok && now.Sub(at) < flapWindow
}

func (a *account) forgetOldTakeovers() {
	now := a.manager.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.mu.takeovers, func(_ string, at time.Time) bool { return now.Sub(at) >= flapWindow })
	maps.DeleteFunc(a.mu.silent, func(_ string, ended <-chan struct{}) bool { return isClosed(ended) })
}
