package sql

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

const (
	// headStart is how long a search still waits for hosts that are listed before a preferred one that has answered.
	headStart = 250 * time.Millisecond
	// While logins go to a host that is not preferred, the search is repeated: after quickRetry if a host has not
	// answered, since that is likely to be the primary, and otherwise after slowRetry.
	quickRetry, slowRetry = time.Second, 15 * time.Second
)

// hostSelector chooses one of several PostgreSQL hosts. A search asks all of them at once, and outlasts the login that
// has started it, so a silent host does not use up the time of each login. It is safe for concurrent use.
//
// It prefers a primary, because a standby may still have a user who was deleted. With target_session_attrs, it prefers
// what that says.
type hostSelector struct {
	configs        *reread.Source[*pgx.ConnConfig]
	prefersPrimary bool

	ctx      context.Context // ends at close
	cancel   context.CancelFunc
	searches wait.Group

	mu      sync.Mutex // guards current
	current *search    // nil until a connection is needed, and after the selected host has failed
}

// search is a search for a host. Its other fields are set when done is closed.
type search struct {
	done chan struct{}
	address
	preferred bool
	complete  bool // all hosts have answered
	err       error
	// refused is set if err comes from the host at address, which is up and may be the primary.
	refused bool
}

// isConclusive reports whether the search says which host to use, or to use none.
func (s *search) isConclusive() bool { return s.err == nil || s.refused }

func newHostSelector(configs *reread.Source[*pgx.ConnConfig], prefersPrimary bool) *hostSelector {
	s := &hostSelector{configs: configs, prefersPrimary: prefersPrimary}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// await returns the selected host, and searches for one if there is none.
func (s *hostSelector) await(ctx context.Context) (*search, error) {
	s.mu.Lock()
	if s.current == nil {
		first := &search{done: make(chan struct{})}
		s.current = first
		s.searches.Go(func() { s.searchUntilPreferred(first) })
	}
	current := s.current
	s.mu.Unlock()
	select {
	case <-current.done:
		return current, current.err
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for the hosts to answer: %w", ctx.Err())
	}
}

// hasLeft reports whether another host is selected.
func (s *hostSelector) hasLeft(at address) bool {
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	if current == nil {
		return false
	}
	select {
	case <-current.done:
		return current.isConclusive() && current.address != at
	default:
		return false
	}
}

// discard makes the next connection start a search.
func (s *hostSelector) discard(failed *search) { s.replace(failed, nil) }

// replace reports false if old is no longer the current search.
func (s *hostSelector) replace(old, next *search) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != old {
		return false
	}
	s.current = next
	return true
}

func (s *hostSelector) close() {
	s.cancel()
	s.searches.Wait()
}

func (s *hostSelector) searchUntilPreferred(current *search) {
	s.run(current)
	if !current.isConclusive() {
		s.discard(current)
	}
	close(current.done)
	for current.isConclusive() && !current.preferred {
		pause := quickRetry
		if current.complete {
			pause = slowRetry
		}
		if !wait.Sleep(s.ctx, pause) {
			return
		}
		next := &search{done: current.done}
		s.run(next)
		if !next.isConclusive() { // open connections may still work
			next = current
		}
		if !s.replace(current, next) {
			return
		}
		current = next
	}
}

// run fills in the result of a search.
func (s *hostSelector) run(result *search) {
	result.err = s.configs.Use(func(config *pgx.ConnConfig) error {
		answers := s.askAll(config)
		var failures []error
		var best *answer
		for i, a := range answers {
			if a.err != nil {
				failures = append(failures, a.err)
			} else if best == nil || a.preferred && !best.preferred {
				best = &answers[i]
			}
		}
		if best == nil {
			return errors.Join(failures...)
		}
		refusing := slices.IndexFunc(answers, answer.isRefusal)
		if refusing >= 0 && !best.preferred && config.ValidateConnect == nil {
			result.address = answers[refusing].address
			result.refused = true
			return answers[refusing].err
		}
		result.address = best.address
		result.preferred = best.preferred
		result.complete = len(failures) == 0
		return nil
	})
}

// answer is what one host has said. Without an error, logins can use it.
type answer struct {
	address
	preferred bool
	err       error
}

// isRefusal reports whether the host is up, but has refused the connection or has a certificate that is not trusted.
// A host that is starting or stopping is absent, as is one whose pooler cannot reach it.
func (a answer) isRefusal() bool {
	const connectionException, operatorIntervention = "08", "57"
	if failure, ok := errors.AsType[*pgconn.PgError](a.err); ok {
		return !strings.HasPrefix(failure.Code, connectionException) &&
			!strings.HasPrefix(failure.Code, operatorIntervention)
	}
	return errors.As(a.err, new(*tls.CertificateVerificationError))
}

func (s *hostSelector) askAll(config *pgx.ConnConfig) []answer {
	ctx, cancel := context.WithTimeout(s.ctx, cmp.Or(config.ConnectTimeout, connectTimeout))
	defer cancel()
	hosts := pgdsn.SplitHosts(config)
	answers := make([]answer, len(hosts))
	var asking sync.WaitGroup
	for i, host := range hosts {
		asking.Go(func() {
			answers[i] = s.ask(ctx, host)
			if answers[i].preferred {
				time.AfterFunc(min(time.Duration(i)*headStart, headStart), cancel)
			}
		})
	}
	asking.Wait()
	return answers
}

func (s *hostSelector) ask(ctx context.Context, config *pgx.ConnConfig) answer {
	at := addressOf(config)
	one := config.Copy()
	one.ValidateConnect = nil
	conn, err := pgconn.ConnectConfig(ctx, &one.Config)
	if err != nil {
		return answer{address: at, err: err}
	}
	defer conn.Close(ctx)
	if validate := s.validator(config); validate != nil {
		err = validate(ctx, conn)
	}
	_, isSecondChoice := errors.AsType[*pgconn.NotPreferredError](err)
	isNoPrimary := err != nil && !conn.IsClosed() && config.ValidateConnect == nil
	if isSecondChoice || isNoPrimary {
		return answer{address: at}
	}
	return answer{address: at, preferred: err == nil, err: err}
}

// validator returns the check that a preferred host passes, or nil if any host does.
func (s *hostSelector) validator(config *pgx.ConnConfig) pgconn.ValidateConnectFunc {
	if config.ValidateConnect == nil && s.prefersPrimary {
		return pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	return config.ValidateConnect
}
