package declare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

const (
	statusEndpoint = "DECLARE.STATUS"
	applyEndpoint  = "DECLARE.APPLY"
	// commandTimeout bounds the work for one command.
	commandTimeout = 5 * time.Minute
	// maxForwarded is how many objects a server lists for another one, so that they fit into a message.
	maxForwarded = 1000
)

// request is that of both commands.
type request struct {
	// Digest, if set, identifies the declarations that the caller expects the server to have.
	Digest  string   `json:"digest,omitempty"`
	Names   []string `json:"names,omitempty"`
	Discard bool     `json:"discard,omitempty"`
	// CompareFile has the server take Digest from its configuration file, which the caller cannot read.
	CompareFile bool `json:"compare_file,omitempty"`
	// Forwarded is set by another server, which asks only for the tenants that this one has loaded.
	Forwarded bool `json:"forwarded,omitempty"`
}

// result lists all objects of the named accounts, and those of tenants that were asked for or do not match.
type result struct {
	OK      bool    `json:"ok"`
	Objects []entry `json:"objects"`
	// Problems say which servers' tenants were not checked.
	Problems []string `json:"problems,omitempty"`
}

func (s *service) status(q request) (any, error) { return s.serve(statusEndpoint, inspect, q) }

func (s *service) apply(q request) (any, error) {
	if q.Discard {
		return s.serve(applyEndpoint, applyDiscarding, q)
	}
	return s.serve(applyEndpoint, apply, q)
}

// fileDigest identifies the declarations that the server's configuration file has now.
func (s *service) fileDigest() (string, error) {
	written := s.host.Options().Written
	if written == nil || written.Pos().File == "" {
		return "", errors.New("the server has no configuration file")
	}
	o, settings, err := Module().Load(written.Pos().File)
	if err != nil {
		return "", err
	}
	return newPlan(o, settings, new(option.Report)).digest, nil
}

func (s *service) serve(endpoint string, mode mode, q request) (*result, error) {
	if q.CompareFile {
		digest, err := s.fileDigest()
		if err != nil {
			return nil, err
		}
		q.Digest = digest
		q.CompareFile = false // other servers get the digest
	}
	p := s.plan.Load()
	switch {
	case p == nil:
		return nil, errStarting
	case q.Digest != "" && q.Digest != p.digest:
		return nil, errors.New("the server runs with other declarations than those of the file: reload it first")
	}
	if err := s.loadNamed(p, q.Names); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, commandTimeout)
	defer cancel()
	r := &round{service: s, mode: mode, names: q.Names}
	pick := func(a *account, u *unit) bool {
		isSelected := func(o object) bool { return r.selects(a.name + "/" + o.name()) }
		return (a.isTenant || !q.Forwarded) && slices.ContainsFunc(u.objects, isSelected)
	}
	r.run(ctx, s.accountsWith(pick), pick)
	if mode != inspect {
		s.wake()
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("not all objects were checked: %w", ctx.Err())
	}
	res := &result{Objects: s.entries(func(a *account, e entry) bool {
		if a.isTenant && len(q.Names) == 0 {
			return e.State != matches
		}
		return !q.Forwarded && r.selects(e.Name)
	})}
	switch {
	case q.Forwarded:
		res.Objects = res.Objects[:min(len(res.Objects), maxForwarded)]
	case len(q.Names) == 0 && len(p.templates) > 0:
		s.addTenantsOfPeers(ctx, endpoint, q, res)
	}
	res.conclude(q.Names)
	return res, nil
}

// loadNamed refuses a name that is not declared, and loads the tenants that the others name.
func (s *service) loadNamed(p *plan, names []string) error {
	for _, name := range names {
		account, object, _ := strings.Cut(name, "/")
		for named := range p.accounts { // whose names may have a slash
			if rest, found := strings.CutPrefix(name, named+"/"); found && p.digestOf(named, rest) != "" {
				account = named
				object = rest
			}
		}
		if p.digestOf(account, object) == "" {
			return fmt.Errorf("%q is not declared: use a name that `trellis declare status` prints", name)
		}
		if p.accounts[account] != nil {
			continue
		}
		if err := load(s.host, account); err != nil {
			return err
		}
	}
	return nil
}

// addTenantsOfPeers runs a command on the other servers too, because each knows only the tenants that it has loaded.
func (s *service) addTenantsOfPeers(ctx context.Context, endpoint string, q request, res *result) {
	forwarded := request{Digest: s.plan.Load().digest, Discard: q.Discard, Forwarded: true}
	peers, err := s.host.AskPeers(ctx, endpoint, forwarded)
	if err != nil {
		res.Problems = append(res.Problems, err.Error())
	}
	for _, peer := range peers {
		var theirs result
		err := peer.Err
		if err == nil {
			err = json.Unmarshal(peer.Data, &theirs)
		}
		if err != nil {
			res.Problems = append(res.Problems, fmt.Sprintf("server %s %v", peer.Server, err))
		}
		res.Objects = append(res.Objects, theirs.Objects...)
	}
	slices.SortStableFunc(res.Objects, byName)
	res.Objects = slices.CompactFunc(res.Objects, func(a, b entry) bool { return a.Name == b.Name })
}

// conclude sets OK. An object that was asked for and is not listed belongs to a vacant tenant.
func (r *result) conclude(names []string) {
	for _, name := range names {
		if !slices.ContainsFunc(r.Objects, func(e entry) bool { return e.Name == name }) {
			r.Objects = append(r.Objects, entry{name, missing, "its account has neither clients nor streams"})
		}
	}
	r.Objects = append([]entry{}, r.Objects...)
	r.OK = len(r.Problems) == 0 && !slices.ContainsFunc(r.Objects, func(e entry) bool { return e.State != matches })
}
