package backend

import (
	"cmp"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// maxSubject keeps a protocol line below the default max_control_line, whose violation would end the session.
	maxSubject = 2048
	maxName    = 255

	rowsPerPage     = 50
	messagesPerPage = 25
)

// checkName refuses a name that could not be exactly one token of a subject.
func checkName(what, name string) error {
	if !api.ValidName(name) || len(name) > maxName {
		return invalid("%.100q is not a valid name of a %s", name, what)
	}
	return nil
}

// checkFilter refuses a text that is no subject. It may have wildcards.
func checkFilter(what, filter string) error {
	switch {
	case len(filter) > maxSubject:
		return invalid("the %s is longer than %d bytes", what, maxSubject)
	case !subject.ValidSubscription(filter) || strings.ContainsFunc(filter, isBlank):
		return invalid("%.100q is not a valid %s", filter, what)
	}
	return nil
}

func isBlank(r rune) bool { return r <= unicode.MaxASCII && unicode.IsSpace(r) }

func checkLiteral(what, literal string) error {
	if err := checkFilter(what, literal); err != nil {
		return err
	}
	if subject.HasWildcard(literal) {
		return invalid("the %s %.100q may not have wildcards", what, literal)
	}
	return nil
}

// params reads the query of a request. It keeps the first error in problem, which a handler checks before it acts.
type params struct {
	values  url.Values
	problem error
}

func (p *params) note(err error) { p.problem = cmp.Or(p.problem, err) }

func (p *params) text(key string) string { return p.values.Get(key) }

// name reads the required name of a stream, a consumer or a bucket.
func (p *params) name(key string) string {
	p.note(checkName(key, p.text(key)))
	return p.text(key)
}

// filter reads an optional subject with wildcards.
func (p *params) filter(key string) string {
	if p.text(key) != "" {
		p.note(checkFilter(key, p.text(key)))
	}
	return p.text(key)
}

func (p *params) number(key string) uint64 {
	n, err := strconv.ParseUint(cmp.Or(p.text(key), "0"), 10, 63)
	if err != nil {
		p.note(invalid("%s must be a whole number, not %.40q", key, p.text(key)))
	}
	return n
}

func (p *params) offset() int { return int(min(p.number("offset"), math.MaxInt32/2)) }

// scan reads the position and the order of a page of messages.
func (p *params) scan(filter string) browse.Query {
	q := browse.Query{Subject: filter, Seq: p.number("seq"), Limit: messagesPerPage}
	switch order := p.text("order"); order {
	case "", "newest":
	case "oldest":
		q.Oldest = true
	default:
		p.note(invalid("order is newest or oldest, not %.40q", order))
	}
	if text := p.text("time"); text != "" {
		var err error
		q.Time, err = time.Parse(time.RFC3339Nano, text)
		if err != nil {
			p.note(invalid("time must look like 2026-03-02T09:14:07Z, not %.40q", text))
		}
	}
	return q
}
