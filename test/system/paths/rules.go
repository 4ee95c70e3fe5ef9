package paths

import (
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// rule is a column of the table.
type rule string

// The rules. Those of the transforms are named like their hooks.
const (
	permission rule = "permission"
	isolation  rule = "account"
	size       rule = "size"
	onPublish  rule = "publish"
	onIngest   rule = "ingest"
	onDeliver  rule = "deliver"
	onExport   rule = "export"
	onImport   rule = "import"
)

var rules = []rule{permission, isolation, size, onPublish, onIngest, onDeliver, onExport, onImport}

// names returns the last tokens of the subjects with which a rule is checked.
func (r rule) names() []string {
	switch r {
	case permission:
		return []string{"closed", "open"}
	case isolation, size:
		return []string{"open"}
	}
	return []string{string(r)}
}

// cell is the test of one rule on one path. It has subjects of its own.
type cell struct {
	*testing.T
	id string
}

func (c cell) subject(name string) string { return "p." + c.id + "." + name }

// check sends over a path what the rule must stop or change. After a message that must not arrive, it sends one that
// must, so it never has to wait for silence.
func (c cell) check(p path, r rule) {
	from, to, receive := owner, owner, p.receive
	switch {
	case r == permission && p.out:
		to = limited
	case r == permission:
		from = limited
	case r == onIngest && p.stream != nil:
		receive = p.stream
	case r == onExport, r == onImport:
		to = importer
	}
	next := receive(c, to, r.names()...)
	if p.entry != nil {
		c.awaitInterest(p.entry(from), from, r.names()[0])
	}
	want := "allowed"
	switch r {
	case permission:
		p.send(c, from, "closed", "denied")
		p.send(c, from, "open", want)
	case isolation:
		p.send(c, stranger, "open", "from another account")
		p.send(c, from, "open", want)
	case size:
		p.send(c, from, "open", strings.Repeat("x", maxPayload+1))
		p.send(c, from, "open", want)
	default:
		p.send(c, from, string(r), "transformed once on")
		want = "transformed once on " + string(r)
	}
	if got := next(); got != want {
		c.Errorf("received %.60q, want %q", got, want)
	}
}

// awaitInterest waits until a server knows of the receiver on another server.
func (c cell) awaitInterest(s *testcluster.Server, user, name string) {
	in := accountOf[user]
	if leafs := s.Node().Options().LeafNodes; leafs != nil && len(leafs.Remotes) > 0 { // a leaf node has no accounts
		in = account.Default
	}
	poll.Until(c, func() error {
		if !s.Node().Broker().Interested(in, c.subject(name)) {
			return errors.New("the sender's server does not know of the receiver")
		}
		return nil
	})
}
