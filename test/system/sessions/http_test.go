//go:build integration

package sessions

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// reader reads the events on events.a like a browser, which resumes after the last ID.
type reader struct {
	access atomic.Pointer[httpAccess]
	paused atomic.Bool

	mu      sync.Mutex
	got     map[uint64]int
	gaps    [][2]uint64 // the sequences before and after each
	lastID  string
	problem error
}

func (r *reader) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := r.read(ctx, r.access.Load())
		r.mu.Lock()
		r.problem = err
		r.mu.Unlock()
		time.Sleep(time.Second)
	}
}

func (r *reader) read(ctx context.Context, access *httpAccess) error {
	url := access.url + "/v1/streams/EVENTS/events?subject=events.a&after=" + r.lastID
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header = access.header
	response, err := access.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	for lines := bufio.NewReader(response.Body); ; {
		for r.paused.Load() && ctx.Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		if data, isData := strings.CutPrefix(line, "data: "); isData {
			r.take(data)
		}
	}
}

func (r *reader) take(data string) {
	var e struct{ Sequence, After, Next uint64 }
	err := json.Unmarshal([]byte(data), &e)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.problem = err
	case e.Sequence != 0:
		r.got[e.Sequence]++
		r.lastID = fmt.Sprint(e.Sequence)
	case e.Next != 0:
		r.gaps = append(r.gaps, [2]uint64{e.After, e.Next})
		r.lastID = fmt.Sprint(e.Next - 1)
	}
}

// check returns nil if the reader has got an event once. If the event may be gone, a gap will do.
func (r *reader) check(seq uint64, mayBeGone bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, gap := range r.gaps {
		if mayBeGone && gap[0] < seq && seq < gap[1] {
			return nil
		}
	}
	if r.got[seq] != 1 {
		return fmt.Errorf("the HTTP reader has got event %d %d times; gaps %v, latest problem: %v",
			seq, r.got[seq], r.gaps, r.problem)
	}
	return nil
}

// checkPayloadLimit has the caller that all steps share publish a message of exactly max_payload.
func (s *site) checkPayloadLimit() error {
	access, size := s.reader.access.Load(), choose(s.setup, maxPayload, 256<<10, 384<<10)
	payload := bytes.NewReader(make([]byte, size))
	request, err := http.NewRequest(http.MethodPost, access.url+"/v1/publish/large", payload)
	if err != nil {
		return err
	}
	request.Header = access.header
	response, err := access.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		body, _ := io.ReadAll(response.Body)
		return fmt.Errorf("a publish of %d bytes: %s: %s", size, response.Status, body)
	}
	return nil
}
