package backend

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// messagePage is a page of a stream's messages.
type messagePage struct {
	*browse.Page[message]
	FilterFailures int    `json:"filter_failures,omitempty"`
	FilterFailure  string `json:"filter_failure,omitempty"`
}

// scanStream reads one page of a stream.
func scanStream[R any](r *request, name string, q browse.Query, convert browse.Converter[R]) (*browse.Page[R], error) {
	s, err := openStream(r, name)
	if err != nil {
		return nil, err
	}
	return browse.Scan(r, s, q, convert)
}

func listMessages(r *request) (any, error) {
	filter := r.condition()
	page, err := scanStream(r, r.text("stream"), r.scan(r.filter("subject")), func(m *api.StoredMsg) (*message, error) {
		accepted, err := filter.accepts(r, m)
		if !accepted {
			return nil, err
		}
		return newMessage(m, previewSize), nil
	})
	return messagePage{page, filter.failures, filter.firstFailure}, err
}

// getMessage returns a message that must exist.
func getMessage(r *request, stream string, seq uint64) (*api.StoredMsg, error) {
	if seq == 0 {
		r.note(invalid("seq must be at least 1"))
	}
	s, err := openStream(r, stream)
	if err != nil {
		return nil, err
	}
	m, err := s.Get(r, api.MsgGetRequest{Seq: seq})
	if m == nil && err == nil {
		err = failure(http.StatusNotFound, "stream %q has no message %d", stream, seq)
	}
	return m, err
}

func describeMessage(r *request) (any, error) {
	m, err := getMessage(r, r.text("stream"), r.number("seq"))
	if err != nil {
		return nil, err
	}
	shown := newMessage(m, detailSize)
	shown.MayBeMasked = r.mayBeMasked(m)
	return shown, nil
}

// mayBeMasked reports whether the user may have got m in another form than it is stored. Transforms select it by its
// subject, its origins, or the subjects under which it may be stored. Those of another domain are unknown.
func (r *request) mayBeMasked(m *api.StoredMsg, subjects ...string) bool {
	subjects = append(subjects, m.Subject)
	for _, name := range origin.Of([]byte(m.Subject), m.Header) {
		subjects = append(subjects, string(name))
	}
	transformed := func(subject string) bool { return r.host.MayTransform(r.identity.Account, subject) }
	return r.conn.Domain() != "" || origin.Removed(m.Header) || slices.ContainsFunc(subjects, transformed)
}

func downloadMessage(w http.ResponseWriter, r *request) error {
	if err := r.beginTransfer(); err != nil {
		return err
	}
	defer r.transfers.release()
	m, err := getMessage(r, r.text("stream"), r.number("seq"))
	if err != nil {
		return err
	}
	attach(w.Header(), fmt.Sprintf("%s-%d.bin", r.text("stream"), m.Seq), uint64(len(m.Data)))
	_, _ = timedWriter{w}.Write(m.Data) // the browser may be gone
	return nil
}
