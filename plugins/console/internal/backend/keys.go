package backend

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const kvStreamPrefix = "KV_"

func kvSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// keysBucket returns the bucket that the subjects of a bucket's keys name. A mirror keeps those of its origin.
func keysBucket(config *api.StreamConfig) string {
	name := config.Name
	if config.Mirror != nil && len(config.Mirror.Transforms) == 0 {
		name = config.Mirror.Name
	}
	return strings.TrimPrefix(name, kvStreamPrefix)
}

// listKeys lists the latest revision of each key, including deletions, or with "history" all revisions.
func listKeys(r *request) (any, error) {
	q, pattern := r.scan(""), r.filter("key")
	s, err := openStream(r, kvStreamPrefix+r.name("bucket"))
	if err != nil {
		return nil, err
	}
	if pattern != "" {
		q.Subject = kvSubject(keysBucket(&s.Info.Config), pattern)
	}
	everyRevision := r.text("history") != "" || s.Info.Config.MaxPerSubject == 1
	return browse.Scan(r, s, q, func(m *api.StoredMsg) (*message, error) {
		if everyRevision {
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

// A stream does not know which of its subjects end with a deletion, so a count of keys reads the bucket.
const maxCountedMessages, maxCountedBytes = 500, 4 << 20

// keyCount is the number of keys at one state of a bucket.
type keyCount struct {
	state bucketState
	keys  *int
}

type bucketState struct {
	created        int64
	last, messages uint64
}

// countKeys returns the number of keys that have a value, or nil if it cannot tell.
func countKeys(r *request, s *browse.Stream) *int {
	info := s.Info
	if info.State.Messages > maxCountedMessages || info.State.Bytes > maxCountedBytes {
		return nil
	}
	state := bucketState{info.Created.UnixNano(), info.State.LastSeq, info.State.Messages}
	if known, found := r.keyCounts.Load(info.Config.Name); found && known.(keyCount).state == state {
		return known.(keyCount).keys
	}
	live := make(map[string]bool)
	page, err := browse.Scan(r, s, browse.Query{Oldest: true, Limit: 1}, func(m *api.StoredMsg) (*struct{}, error) {
		live[m.Subject] = true
		if marker.Deletes(m.Header) {
			delete(live, m.Subject)
		}
		return nil, nil
	})
	count := keyCount{state: state}
	if err == nil && page.Next == 0 && page.Unreadable == "" && uint64(page.Examined) >= state.messages {
		count.keys = new(len(live))
	}
	r.keyCounts.Store(info.Config.Name, count)
	return count.keys
}
