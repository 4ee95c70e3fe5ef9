package api

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
)

// PullRequest asks a pull consumer for messages.
type PullRequest struct {
	Batch         int           `json:"batch"`          // messages wanted, at least 1
	Expires       time.Duration `json:"expires"`        // 0: the request waits until it is satisfied
	MaxBytes      int           `json:"max_bytes"`      // of all its messages, 0: no limit
	NoWait        bool          `json:"no_wait"`        // do not wait for new messages
	IdleHeartbeat time.Duration `json:"idle_heartbeat"` // 0: none

	// For consumers with a priority policy.
	Group         string `json:"group"`
	ID            string `json:"id"` // of the client that is pinned
	Priority      int    `json:"priority"`
	MinPending    int64  `json:"min_pending"`
	MinAckPending int64  `json:"min_ack_pending"`

	// Object reports that the request's body was a JSON object, not a number or empty.
	Object bool `json:"-"`
}

// ParsePullRequest reads the body of a pull request: nothing, a number of messages, or an object. Anything else
// asks for one message.
func ParsePullRequest(body []byte) (PullRequest, error) {
	r := PullRequest{Batch: 1}
	body = bytes.TrimSpace(body)
	if len(body) > 0 && body[0] == '{' {
		r.Object = true
		if err := json.NewDecoder(bytes.NewReader(body)).Decode(&r); err != nil {
			return r, err
		}
	} else if n, err := strconv.Atoi(string(body)); err == nil {
		r.Batch = n
	}
	r.Batch = max(r.Batch, 1)
	r.MaxBytes = max(r.MaxBytes, 0)
	r.IdleHeartbeat = max(r.IdleHeartbeat, 0)
	return r, nil
}
