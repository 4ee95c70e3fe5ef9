package backend

import (
	"errors"

	"github.com/trellismq/trellis/internal/console/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const kvStreamPrefix = "KV_"

func kvSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// listKeys lists the latest revision of each key, including deletions. The history of a key is a page of messages.
func listKeys(r *request) (any, error) {
	bucket := r.name("bucket")
	q := r.scan("")
	if pattern := r.filter("key"); pattern != "" {
		q.Subject = kvSubject(bucket, pattern)
	}
	s, err := openStream(r, kvStreamPrefix+bucket)
	if err != nil {
		return nil, err
	}
	return browse.Scan(r, s, q, func(m *api.StoredMsg) (*message, error) {
		if s.Info.Config.MaxPerSubject == 1 {
			return newMessage(m, previewSize), nil
		}
		latest, err := s.Get(r, api.MsgGetRequest{LastFor: m.Subject})
		switch {
		case err != nil && !errors.Is(err, browse.ErrUnreadable):
			return nil, err
		case latest == nil || latest.Seq != m.Seq:
			return nil, nil
		}
		return newMessage(m, previewSize), nil
	})
}
