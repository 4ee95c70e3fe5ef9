package monitor

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/trellismq/trellis/internal/base/nameindex"
)

// listing is a request for one page of streams or consumers.
type listing[R any] struct {
	account, stream string // exact names; empty for all
	search          string
	selects         func(*R) bool // a further condition, or nil
	led             bool          // it leaves out the streams that another server leads
	order           string
	compare         func(a, b *R) int // of that order; nil keeps the order by name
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
	l := listing[R]{account: q.text("acc"), stream: q.text("stream"), search: q.text("search"), order: q.text("sort")}
	l.led = q.flag("stream-leader-only")
	l.offset, l.limit = page(q.number("offset"), q.number("limit"))
	if name := l.order; name != "" {
		var known bool
		l.compare, known = orders[name]
		if !known {
			q.fail("invalid sorting option: %s; use %s", name, strings.Join(slices.Sorted(maps.Keys(orders)), ", "))
		}
	}
	return l
}

// listedRow is a pointer to a row of a listing.
type listedRow[R any] interface {
	*R
	// owner names the stream that the row describes or belongs to.
	owner() (account, stream string)
	// searchText joins the texts that a search covers, with line feeds.
	searchText() string
	// ledElsewhere reports whether another server is the leader of that stream.
	ledElsewhere() bool
}

// rowTable holds rows that are ordered by account and stream, and sorts them once for each order that is asked for.
type rowTable[R any, P listedRow[R]] struct {
	rows []R

	mu      sync.Mutex
	indexes map[indexKey]*nameindex.Index[P] // guarded by mu
}

// indexKey identifies an index that covers all accounts.
type indexKey struct {
	order string
	led   bool
}

// page returns the requested part of the rows that match. Rows that compare equal keep their order.
func (t *rowTable[R, P]) page(e envelope, l *listing[R]) (pageHead, []P) {
	var found []P
	if !strings.Contains(l.search, "\n") {
		found = t.covered(l).Select("", l.search)
	}
	return pageHead{e, len(found), l.offset, l.limit}, append([]P{}, cut(found, l.offset, l.limit)...)
}

// covered returns the rows of a listing's account and stream, in its order.
func (t *rowTable[R, P]) covered(l *listing[R]) *nameindex.Index[P] {
	if l.account != "" && l.stream != "" {
		return t.index(t.rowsOf(l.account, l.stream), l)
	}
	if l.account != "" || l.stream != "" || l.selects != nil {
		return t.index(t.rows, l)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.indexes == nil {
		t.indexes = make(map[indexKey]*nameindex.Index[P])
	}
	key := indexKey{l.order, l.led}
	if t.indexes[key] == nil {
		t.indexes[key] = t.index(t.rows, l)
	}
	return t.indexes[key]
}

func (t *rowTable[R, P]) rowsOf(account, stream string) []R {
	compare := func(i int) int {
		a, s := P(&t.rows[i]).owner()
		return cmp.Or(cmp.Compare(a, account), cmp.Compare(s, stream))
	}
	from := sort.Search(len(t.rows), func(i int) bool { return compare(i) >= 0 })
	to := sort.Search(len(t.rows), func(i int) bool { return compare(i) > 0 })
	return t.rows[from:to]
}

func (*rowTable[R, P]) index(rows []R, l *listing[R]) *nameindex.Index[P] {
	var found []P
	pacer := newPacer(perGlance)
	for i := range rows {
		pacer.step()
		if l.led && P(&rows[i]).ledElsewhere() || l.selects != nil && !l.selects(&rows[i]) {
			continue
		}
		account, stream := P(&rows[i]).owner()
		if (l.account == "" || l.account == account) && (l.stream == "" || l.stream == stream) {
			found = append(found, &rows[i])
		}
	}
	if l.compare != nil {
		slices.SortStableFunc(found, func(a, b P) int {
			pacer.step()
			return l.compare(a, b)
		})
	}
	return nameindex.New(found, func(row P) string { return row.searchText() })
}

// containsFold reports whether one of the texts contains search, which is in lower case, ignoring case.
func containsFold(search string, texts ...string) bool {
	return search == "" || slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(strings.ToLower(text), search)
	})
}
