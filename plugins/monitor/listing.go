package monitor

import (
	"maps"
	"slices"
	"strings"
)

// listing is a request for one page of streams or consumers.
type listing[R any] struct {
	account, stream string            // exact names; empty for all
	search          string            // in lower case
	compare         func(a, b *R) int // nil keeps the order by name
	offset, limit   int
}

// pageHead begins the document of a listing.
type pageHead struct {
	envelope
	Total  int `json:"total"` // rows that match, on all pages
	Offset int `json:"offset"`
	Limit  int `json:"limit"`
}

func parseListing[R any](q *query, orders map[string]func(a, b *R) int) listing[R] {
	l := listing[R]{account: q.text("acc"), stream: q.text("stream"), search: strings.ToLower(q.text("search"))}
	l.offset, l.limit = page(q.number("offset"), q.number("limit"))
	if name := q.text("sort"); name != "" {
		var known bool
		if l.compare, known = orders[name]; !known {
			q.fail("invalid sorting option: %s; use %s", name, strings.Join(slices.Sorted(maps.Keys(orders)), ", "))
		}
	}
	return l
}

// includes reports whether the listing covers a stream.
func (l *listing[R]) includes(account, stream string) bool {
	return (l.account == "" || l.account == account) && (l.stream == "" || l.stream == stream)
}

// page returns the requested part of the rows that match. Rows that compare equal keep their order.
func (l *listing[R]) page(e envelope, rows []R, matches func(*R) bool) (pageHead, []*R) {
	found := []*R{}
	pace := newPace(perGlance)
	for i := range rows {
		if pace.step(); matches(&rows[i]) {
			found = append(found, &rows[i])
		}
	}
	if l.compare != nil {
		slices.SortStableFunc(found, func(a, b *R) int {
			pace.step()
			return l.compare(a, b)
		})
	}
	return pageHead{e, len(found), l.offset, l.limit}, cut(found, l.offset, l.limit)
}

// containsFold reports whether one of the texts contains search, which is in lower case, ignoring case.
func containsFold(search string, texts ...string) bool {
	return search == "" || slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(strings.ToLower(text), search)
	})
}
