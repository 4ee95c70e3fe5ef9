package backend

import (
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// streamPrefixes has, by kind, what the names of the streams begin with.
var streamPrefixes = map[string]string{"": "", "kv": kvStreamPrefix, "objects": objectStreamPrefix}

// streamRow is a stream in a list. Error takes the place of Info, for example if the user may list it but not read it.
type streamRow struct {
	Name  string          `json:"name"`
	Info  *api.StreamInfo `json:"info,omitempty"`
	Error string          `json:"error,omitempty"`
	// Keys is the number of a bucket's keys that have a value, unless the bucket is too large to count them.
	Keys *int `json:"keys,omitempty"`
}

func listStreams(r *request) (any, error) {
	prefix, known := streamPrefixes[r.text("kind")]
	if !known {
		r.note(invalid("kind is kv or objects, not %.40q", r.text("kind")))
	}
	offset := r.offset()
	if r.problem != nil {
		return nil, r.problem
	}
	names, err := streamNames(r, prefix, r.text("search"), offset)
	if err != nil {
		return nil, err
	}
	rows := inParallel(len(names.Rows), func(i int) streamRow {
		row := streamRow{Name: names.Rows[i]}
		s, err := openStream(r, row.Name)
		if err != nil {
			row.Error = err.Error()
			return row
		}
		row.Info = s.Info
		if prefix == kvStreamPrefix {
			row.Keys = countKeys(r, s)
		}
		return row
	})
	return list[streamRow]{Total: names.Total, Rows: rows}, nil
}

// streamNames returns one page of names.
func streamNames(r *request, prefix, search string, offset int) (list[string], error) {
	request := map[string]any{"prefix": prefix, "search": search, "offset": offset, "limit": rowsPerPage}
	var response api.StreamNamesResponse
	err := r.conn.JetStream(r, "STREAM.NAMES", request, &response)
	if errors.Is(err, api.ErrInvalidJSON) || err == nil && response.Limit != rowsPerPage {
		return searchAllNames(r, prefix, search, offset)
	}
	return list[string]{Total: response.Total, Rows: cut(response.Streams, 0, rowsPerPage)}, err
}

// searchAllNames is streamNames for a server that refuses or ignores the members that select names, such as
// nats-server at the other end of a leaf node connection.
func searchAllNames(r *request, prefix, search string, offset int) (page list[string], err error) {
	var request api.StreamsRequest
	for {
		var response api.StreamNamesResponse
		if err := r.conn.JetStream(r, "STREAM.NAMES", request, &response); err != nil {
			return page, err
		}
		request.Offset += len(response.Streams)
		last := len(response.Streams) == 0 || request.Offset >= response.Total
		matches := slices.DeleteFunc(response.Streams, func(name string) bool {
			bare, isKind := strings.CutPrefix(name, prefix)
			return !isKind || !containsFold(bare, search)
		})
		page.Rows = append(page.Rows, cut(matches, max(offset-page.Total, 0), rowsPerPage-len(page.Rows))...)
		page.Total += len(matches)
		if last {
			return page, nil
		}
	}
}

// openStream opens a stream, unless a parameter was invalid. It checks the name, which may come from a message.
func openStream(r *request, name string) (*browse.Stream, error) {
	if r.problem != nil {
		return nil, r.problem
	}
	if err := checkName("stream", name); err != nil {
		return nil, err
	}
	return browse.Open(r, r.conn, name)
}

func describeStream(r *request) (any, error) {
	s, err := openStream(r, r.text("stream"))
	if err != nil {
		return nil, err
	}
	return s.Info, nil
}
