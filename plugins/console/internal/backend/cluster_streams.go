package backend

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// listAllStreams lists the streams of all accounts in the JetStream domain by name, even those whose servers are all
// offline. The parameter "server" selects those that one server should hold, and "lag" adds their consumers' lag.
func listAllStreams(r *request) (any, error) {
	request := map[string]any{
		"offset": r.offset(), "limit": rowsPerPage, "search": r.text("search"), "server": r.text("server"),
	}
	if !r.identity.System { // nobody would respond
		r.note(errNotSystem)
	}
	if r.problem != nil {
		return nil, r.problem
	}
	var response struct {
		api.Response
		api.Page
		Streams []json.RawMessage `json:"streams"`
	}
	err := r.conn.JetStream(r, "ACCOUNT.STREAM.LIST", request, &response)
	page := list[json.RawMessage]{Total: response.Total, Rows: cut(response.Streams, 0, rowsPerPage)}
	if err != nil || r.text("lag") != "true" {
		return page, err
	}
	servers, err := r.servers(rosterLifetime)
	page.Rows = inParallel(len(page.Rows), func(i int) json.RawMessage { return withLag(r, servers, page.Rows[i]) })
	return page, err
}

// withLag adds "max_pending", as in /streamz, to an entry of ACCOUNT.STREAM.LIST. It returns the entry as it is if the
// stream's leader does not tell, which the page shows as unknown.
func withLag(r *request, servers []serverRow, encoded json.RawMessage) json.RawMessage {
	var members map[string]any
	var entry struct {
		Account, Name string
		Servers       []string
		Info          struct {
			State struct {
				Consumers int `json:"consumer_count"`
			}
			Cluster struct{ Leader string }
		}
	}
	if errors.Join(json.Unmarshal(encoded, &entry), json.Unmarshal(encoded, &members)) != nil {
		return encoded
	}
	leader := entry.Info.Cluster.Leader
	if len(entry.Servers) == 1 {
		leader = entry.Servers[0]
	}
	i := slices.IndexFunc(servers, func(s serverRow) bool { return s.Server.Name == leader && s.Stats != nil })
	if i < 0 || entry.Info.State.Consumers == 0 {
		return encoded
	}
	options := listOptions{Account: entry.Account, Stream: entry.Name, Sort: "pending", Limit: 1}
	z, err := askServer[rowPage](r, servers[i].Server.ID, admin.Consumerz.Name(), options)
	if err != nil || len(z.Consumers) == 0 {
		return encoded
	}
	members["max_pending"] = z.Consumers[0].number("num_pending")
	extended, _ := json.Marshal(members) // they were decoded from JSON
	return extended
}

// listOptions select a page of STREAMZ or CONSUMERZ.
type listOptions struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	Search  string `json:"search"`
	Sort    string `json:"sort"`
	Offset  int    `json:"offset"`
	Limit   int    `json:"limit"`
	// Led leaves out the streams that another server leads.
	Led bool `json:"stream_leader_only"`
	// Consumer is an exact name.
	Consumer string `json:"consumer,omitempty"`
}

// row is a stream or a consumer, as in /streamz and /consumerz.
type row map[string]any

func (r row) text(name string) string {
	value, _ := r[name].(string)
	return value
}

func (r row) number(name string) float64 {
	value, _ := r[name].(float64)
	return value
}

// key identifies a row, and gives its place in the order by name.
func (r row) key() string {
	return r.text("account") + "\x00" + r.text("stream") + "\x00" + r.text("name")
}

// rowPage is a response to STREAMZ or CONSUMERZ, or the merged responses of several servers.
type rowPage struct {
	Now       string   `json:"now"`
	Total     int      `json:"total"`
	Streams   []row    `json:"streams,omitzero"`
	Consumers []row    `json:"consumers,omitzero"`
	Warnings  []string `json:"warnings,omitempty"`
	// Unlisted names the servers that cannot list their streams, because they are offline or do not serve the request.
	Unlisted []string `json:"unlisted,omitempty"`
}

// rowList describes one of those lists.
type rowList struct {
	verb string
	rows func(*rowPage) *[]row
	// figures has what each order but that by name sorts by, highest first.
	figures map[string]func(row) float64
}

func figure(name string) func(row) float64 { return func(r row) float64 { return r.number(name) } }

var severities = map[string]float64{"degraded": 1, "leaderless": 2}

var streamList = rowList{
	verb: admin.Streamz.Name(), rows: func(p *rowPage) *[]row { return &p.Streams },
	figures: map[string]func(row) float64{
		"messages": figure("messages"), "bytes": figure("bytes"), "consumers": figure("consumer_count"),
		"pending": figure("max_pending"), "status": func(r row) float64 { return severities[r.text("status")] },
	},
}

var consumerList = rowList{
	verb: admin.Consumerz.Name(), rows: func(p *rowPage) *[]row { return &p.Consumers },
	figures: map[string]func(row) float64{
		"pending": figure("num_pending"), "ack_pending": figure("num_ack_pending"),
		"redelivered": figure("num_redelivered"),
	},
}

// read returns a page of the chosen server's list, or else of the lists of all servers in the JetStream domain. The
// parameter "limit" asks for less than a page, for a summary.
func (l rowList) read(r *request) (any, error) {
	limit := int(min(cmp.Or(r.number("limit"), rowsPerPage), rowsPerPage))
	options := listOptions{
		Account: r.text("account"), Stream: r.text("stream"), Search: r.text("search"), Sort: r.text("sort"),
		Offset: r.offset(), Limit: limit, Consumer: r.text("consumer"),
	}
	if options.Sort != "" && options.Sort != "name" && l.figures[options.Sort] == nil {
		r.note(invalid("invalid sorting option: %.40s", options.Sort))
	}
	servers, err := serversInScope(r)
	if err != nil {
		return nil, err
	}
	if r.text("server") == "" {
		servers = withJetStreamIn(r.domain(servers), servers)
	}
	offset := 0 // of the page in the merged rows
	if len(servers) > 1 {
		offset = options.Offset
		options.Offset = 0
		options.Limit = min(offset+limit, maxSorted)
		options.Led = true
	}
	page := l.merge(askServers[rowPage](r, servers, l.verb, options), options.Sort)
	rows := l.rows(&page)
	summary := limit < rowsPerPage // which has no further pages that could be missing
	if len(servers) > 1 && page.Total > maxSorted && !summary {
		page.Warnings = append(page.Warnings, "This list has the first 1,000 rows; choose a server to see more")
		page.Total = maxSorted
	}
	*rows = cut(cut(*rows, 0, maxSorted), offset, limit)
	return page, nil
}

// withJetStreamIn returns the servers that may hold the streams of a domain. Only JetStream knows of offline ones.
func withJetStreamIn(domain string, servers []serverRow) []serverRow {
	return slices.DeleteFunc(slices.Clone(servers), func(s serverRow) bool {
		return s.Stats != nil && (s.Stats.JetStream.Stats == nil || s.Server.Domain != domain)
	})
}

// merge joins the rows of several servers in an order. Each row gets the name and time of its server. Several servers
// report a stream that has no leader; then the row that is furthest ahead stays.
func (l rowList) merge(reports []report[rowPage], order string) (page rowPage) {
	byKey := make(map[string]row)
	progress := func(r row) float64 { return r.number("last_seq") + r.number("deliveries") }
	for _, report := range reports {
		if errors.Is(report.err, errOffline) || errors.Is(report.err, errUnserved) {
			page.Unlisted = append(page.Unlisted, report.server.Server.Name)
		}
		page.Now = cmp.Or(page.Now, report.data.Now)
		page.Total += report.data.Total
		for _, r := range *l.rows(&report.data) {
			r["now"] = report.data.Now
			r["seen_by"] = report.server.Server.Name
			other, repeated := byKey[r.key()]
			if repeated {
				page.Total--
			}
			if !repeated || progress(r) > progress(other) {
				byKey[r.key()] = r
			}
		}
	}
	page.Warnings = warningsOf(reports)
	figure := l.figures[order]
	if figure == nil {
		figure = func(row) float64 { return 0 }
	}
	*l.rows(&page) = slices.SortedFunc(maps.Values(byKey), func(a, b row) int {
		return cmp.Or(cmp.Compare(figure(b), figure(a)), cmp.Compare(a.key(), b.key()))
	})
	return page
}
