package accountserver

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/redact"
)

// copyPrimary merges the JWTs of the primary account server. If that fails, the server starts with its stored JWTs.
func (s *Server) copyPrimary(ctx context.Context) {
	r := s.options.Replication
	if s.store.readOnly {
		s.log.Warnf("Not replicating from the primary: %v", errReadOnly)
		return
	}
	url := fmt.Sprintf("%s/jwt/v1/pack?max=%d", strings.TrimSuffix(r.Primary, "/"), r.MaxPack)
	n, err := s.download(ctx, url)
	if err != nil {
		s.log.Warnf("Cannot replicate from the primary, using the stored JWTs: %v", err)
		return
	}
	s.log.Noticef("Replicated %d JWTs from the primary %s", n, redact.URL(r.Primary))
}

// download merges a pack and returns its number of lines.
func (s *Server) download(ctx context.Context, url string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, s.options.Replication.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, redact.Error(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, redact.Error(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s returned %s", redact.URL(request.URL.String()), response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 2*jwt.MaxTokenSize)
	n := 0
	for ; lines.Scan(); n++ {
		s.mergeLine(lines.Text())
	}
	return n, lines.Err()
}
