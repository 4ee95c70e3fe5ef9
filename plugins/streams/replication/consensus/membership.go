package consensus

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// id is the member's ID and address in the library.
func (m Member) id() string { return strconv.FormatUint(m.Incarnation, 16) + "/" + m.Server }

func parseMember(id string) Member {
	number, server, _ := strings.Cut(id, "/")
	incarnation, err := strconv.ParseUint(number, 16, 64)
	if err != nil {
		return Member{}
	}
	return Member{server, incarnation}
}

func compareServers(a, b Member) int { return cmp.Compare(a.Server, b.Server) }

// membership is a Raft configuration. It is immutable.
type membership struct {
	index uint64 // of its entry
	list  []membershipEntry
}

type membershipEntry struct {
	Member
	voter bool // otherwise a learner
}

func votersOf(index uint64, members ...Member) membership {
	m := membership{index: index}
	for _, member := range members {
		m.list = append(m.list, membershipEntry{member, true})
	}
	return m
}

// membershipOf decodes a configuration entry of the library.
func membershipOf(l *raft.Log) membership {
	m := membership{index: l.Index}
	for _, s := range raft.DecodeConfiguration(l.Data).Servers {
		m.list = append(m.list, membershipEntry{parseMember(string(s.ID)), s.Suffrage == raft.Voter})
	}
	return m
}

func (m membership) configuration() raft.Configuration {
	var c raft.Configuration
	for _, e := range m.list {
		s := raft.Server{Suffrage: raft.Nonvoter, ID: raft.ServerID(e.id()), Address: raft.ServerAddress(e.id())}
		if e.voter {
			s.Suffrage = raft.Voter
		}
		c.Servers = append(c.Servers, s)
	}
	return c
}

func (m membership) has(member Member) bool {
	return slices.ContainsFunc(m.list, func(e membershipEntry) bool { return e.Member == member })
}

func (m membership) hasVoter(member Member) bool {
	return slices.Contains(m.list, membershipEntry{member, true})
}

func (m membership) hasServer(server string) bool {
	return slices.ContainsFunc(m.list, func(e membershipEntry) bool { return e.Server == server })
}

func (m membership) hasVotingServer(server string) bool {
	return slices.ContainsFunc(m.list, func(e membershipEntry) bool { return e.Server == server && e.voter })
}

func (m membership) voters() (count int) {
	for _, e := range m.list {
		if e.voter {
			count++
		}
	}
	return count
}

// hasQuorum reports whether a majority of the voters counts.
func (m membership) hasQuorum(counts func(Member) bool) bool {
	counted := 0
	for _, e := range m.list {
		if e.voter && counts(e.Member) {
			counted++
		}
	}
	return counted > m.voters()/2
}

func (m membership) without(member Member) membership {
	m.list = slices.DeleteFunc(slices.Clone(m.list), func(e membershipEntry) bool { return e.Member == member })
	return m
}

// consistsOf reports whether the members are on exactly the given distinct servers, and all but the observers vote.
func (m membership) consistsOf(servers []string, observers ...string) bool {
	return len(servers) > 0 && len(m.list) == len(servers) &&
		!slices.ContainsFunc(m.list, func(e membershipEntry) bool {
			return e.voter == slices.Contains(observers, e.Server) || !slices.Contains(servers, e.Server)
		})
}

// membership appends the members, without the index.
func (e encoder) membership(m membership) encoder {
	e = e.uint(uint64(len(m.list)))
	for _, member := range m.list {
		e = e.string(member.Server).fixed(member.Incarnation).flags(member.voter)
	}
	return e
}

func (d *decoder) membership() membership {
	var m membership
	for range d.count(10) {
		e := membershipEntry{Member: Member{d.string(), d.fixed()}}
		d.flags(&e.voter)
		m.list = append(m.list, e)
	}
	return m
}
