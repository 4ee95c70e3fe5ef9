package consensus

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/sdk/storage"
)

// vote is a replica's identity, and what it has promised under that identity. It is one document.
type vote struct {
	lineage, generation uint64
	storeIncarnation    uint64
	incarnation         uint64 // the member's

	term, votedTerm uint64
	votedFor        string

	left   bool // the replica was deleted by Leave
	forked bool // see Status.Forked
}

// renewed returns the vote of a new member, which has promised nothing.
func (v vote) renewed(random *rand.Rand) vote {
	v.incarnation = random.Uint64() | 1
	v.votedTerm = 0
	v.votedFor = ""
	v.left = false
	return v
}

// isForked reports whether the state at a position is still that of another history.
func (v *vote) isForked(at *position) bool { return v.forked && at.state.Data.MayDiffer() }

func (v *vote) encode() []byte {
	e := encoder(nil).byte(format).uint(v.lineage).uint(v.generation).fixed(v.storeIncarnation).fixed(v.incarnation)
	return e.uint(v.term).uint(v.votedTerm).string(v.votedFor).flags(v.left, v.forked)
}

func decodeVote(data []byte) (vote, error) {
	d := newDecoder(data)
	v := vote{
		lineage: d.uint(), generation: d.uint(), storeIncarnation: d.fixed(), incarnation: d.fixed(),
		term: d.uint(), votedTerm: d.uint(), votedFor: d.string(),
	}
	d.flags(&v.left, &v.forked)
	return v, d.finish()
}

// The keys that the library uses in its stable store.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
)

// voteStore is the library's StableStore. It reports no write error, because the library would panic: a failed writer
// cuts the replica off from the network instead.
type voteStore struct {
	writer   *writer
	key      []byte
	mistakes invariant.Mistakes

	mu            sync.Mutex
	vote          vote
	stagedTerm    uint64    // the first half of a vote
	promisedUntil time.Time // the replica does not vote before; see lease
}

func (s *voteStore) get() vote {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.vote
}

// set changes the vote in memory, and returns the operation that stores it.
func (s *voteStore) set(v vote) storage.Op {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.assertKeepsPromises(&s.vote, &v)
	s.vote = v
	return putDocument(s.key, v.encode())
}

// SetUint64 stores a new term. It only stages the term of a vote, which the library writes before the candidate.
func (s *voteStore) SetUint64(key []byte, value uint64) error {
	v := s.get()
	switch {
	case string(key) == keyLastVoteTerm:
		s.stagedTerm = value
		if s.mistakes.Has(SplitVote) {
			v.votedTerm = value
			_ = s.writer.writeAndWait(s.set(v))
		}
	case value != v.term:
		v.term = value
		_ = s.writer.writeAndWait(s.set(v))
	}
	return nil
}

// Set stores both halves of a vote. It waits first, because a stored vote is repeated without asking the store.
func (s *voteStore) Set(_, candidate []byte) error {
	s.awaitPromise()
	v := s.get()
	v.votedTerm = s.stagedTerm
	v.votedFor = string(candidate)
	_ = s.writer.writeAndWait(s.set(v))
	return nil
}

// Get returns the candidate of the last vote.
func (s *voteStore) Get([]byte) ([]byte, error) {
	if v := s.get(); v.votedFor != "" {
		return []byte(v.votedFor), nil
	}
	return nil, nil
}

// GetUint64 returns the current term, or that of the last vote.
func (s *voteStore) GetUint64(key []byte) (uint64, error) {
	if string(key) == keyCurrentTerm {
		return s.get().term, nil
	}
	return s.get().votedTerm, nil
}
