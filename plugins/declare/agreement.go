package declare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	compareEndpoint = "DECLARE.COMPARE"
	// peerTimeout is how long another server may take to compare a declaration.
	peerTimeout = 2 * time.Second
)

var errStarting = errors.New("the module declare has not started yet")

// question asks another server whether it declares an object in the same way.
type question struct {
	From    string `json:"from"`
	Account string `json:"account"`
	Name    string `json:"name"`
	Digest  string `json:"digest"`
}

type answer struct {
	Agrees bool `json:"agrees"`
	// Tracks is false for a tenant that the server has not loaded, and so would not update.
	Tracks bool `json:"tracks"`
	// Plan is the digest of all its declarations.
	Plan string `json:"plan,omitempty"`
}

// poll is what the other servers say of a declaration.
type poll struct {
	updater   string
	silent    []string // a reason for each server without an answer
	differing []string // names of servers
	plans     []string // of those that have answered
}

func (s *service) pollPeers(ctx context.Context, account string, d *declaration) (poll, error) {
	self := s.host.Broker().Name()
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	peers, err := s.host.AskPeers(ctx, compareEndpoint, question{self, account, d.name(), d.digest})
	p := poll{updater: self}
	for _, peer := range peers {
		var a answer
		err := peer.Err
		if err == nil {
			err = json.Unmarshal(peer.Data, &a)
		}
		switch {
		case err != nil:
			p.silent = append(p.silent, fmt.Sprintf("server %s %v", peer.Server, err))
		case !a.Agrees:
			p.differing = append(p.differing, peer.Server)
		case a.Tracks:
			p.updater = min(p.updater, peer.Server)
		}
		if err == nil {
			p.plans = append(p.plans, a.Plan)
		}
	}
	return p, err
}

// agree returns the server that is to update an object, or why it must not change yet.
func (r *round) agree(ctx context.Context, account string, d *declaration) (updater string, _ error) {
	if err := r.objection(d); err != nil {
		return "", err
	}
	p, err := r.service.pollPeers(ctx, account, d)
	switch {
	case err != nil:
		return "", r.object(nil, err)
	case len(p.silent) > 0:
		return "", r.object(nil, errors.New(strings.Join(p.silent, "; ")))
	case len(p.differing) > 0:
		return "", r.object(d, fmt.Errorf("it is not declared like this on %s", strings.Join(p.differing, ", ")))
	case r.service.plan.Load().digestOf(account, d.name()) != d.digest:
		return "", errors.New("a reload has changed its declaration")
	}
	return p.updater, nil
}

// object notes for the rest of the round why a declaration cannot be applied, or with nil why none can.
func (r *round) object(d *declaration, why error) error {
	r.objections.Store(d, why)
	return why
}

// objection returns what object has noted for a declaration, or nil.
func (r *round) objection(d *declaration) error {
	for _, key := range []*declaration{nil, d} {
		if why, noted := r.objections.Load(key); noted {
			return why.(error)
		}
	}
	return nil
}

// answerPeer also has the object examined if this server takes precedence over the one that has found it out of date.
func (s *service) answerPeer(q question) (any, error) {
	p := s.plan.Load()
	if p == nil {
		return nil, errStarting
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	tracked := s.accounts[q.Account]
	agrees := q.Digest != "" && p.digestOf(q.Account, q.Name) == q.Digest
	a := answer{Agrees: agrees, Tracks: tracked != nil, Plan: p.digest}
	if !a.Agrees || !a.Tracks || q.From < s.host.Broker().Name() {
		return a, nil
	}
	stream, _, _ := strings.Cut(q.Name, "/")
	if u := tracked.byName[stream]; u != nil {
		u.due = true
		s.wake()
	}
	return a, nil
}
