package sql

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/internal/base/pgdsn"
)

// stragglerWait is how long a hurried survey still waits for the other hosts after a preferred one has answered. One of
// them may have been promoted in its place.
const stragglerWait = 500 * time.Millisecond

// surveyor asks all PostgreSQL hosts at once, and chooses one. It is safe for concurrent use.
//
// It prefers a primary, because a standby may still have a user who was deleted. With target_session_attrs, it prefers
// what that says. It never chooses a former primary: one whose timeline is behind that of another host.
type surveyor struct {
	prefersPrimary bool
	timelines      timelines
}

// choice is the result of a survey.
type choice struct {
	address
	preferred bool
	standby   bool
	missing   []address // the hosts that have not answered, or have refused the connection
	former    []address // the former primaries
	err       error
	// refused is set if err is no mere outage: the host at address may be the primary, and no other may stand in.
	refused bool
}

// isConclusive reports whether the survey says which host to use, or to use none.
func (c *choice) isConclusive() bool { return c.err == nil || c.refused }

// answer is what one host has said. Without an error, logins can use it.
type answer struct {
	address
	pgdsn.Standing
	system    string // the same for a primary and all its physical copies; "" if it is unknown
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

// survey chooses a host. While the host of the current choice stays a preferred one, it is chosen again.
func (s *surveyor) survey(ctx context.Context, config *pgx.ConnConfig, current choice) (result choice) {
	answers := s.askAll(ctx, config, !current.preferred)
	if ctx.Err() != nil {
		return choice{err: ctx.Err()}
	}
	s.timelines.update(answers)
	var failures []error
	var best *answer
	var successor *sighting
	for i, a := range answers {
		later := s.timelines.successorOf(a)
		switch {
		case a.err != nil:
			result.missing = append(result.missing, a.address)
			failures = append(failures, a.err)
		case later != nil:
			successor = later
			result.former = append(result.former, a.address)
			failures = append(failures, later.refuse(a))
		case best == nil, a.preferred && (!best.preferred || a.address == current.address):
			best = &answers[i]
		}
	}
	refusing := slices.IndexFunc(answers, answer.isRefusal)
	switch {
	case best == nil:
		result.err = errors.Join(failures...)
		if successor != nil {
			result.address = successor.address
			result.refused = true
		}
	case refusing >= 0 && !best.preferred && config.ValidateConnect == nil:
		result.address = answers[refusing].address
		result.refused = true
		result.err = answers[refusing].err
	default:
		result.address = best.address
		result.preferred = best.preferred
		result.standby = best.Standby
	}
	return result
}

func (s *surveyor) askAll(ctx context.Context, config *pgx.ConnConfig, isHurried bool) []answer {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(config.ConnectTimeout, connectTimeout))
	defer cancel()
	hosts := pgdsn.SplitHosts(config)
	answers := make([]answer, len(hosts))
	var asking sync.WaitGroup
	for i, host := range hosts {
		asking.Go(func() {
			answers[i] = s.ask(ctx, host)
			if isHurried && answers[i].preferred && s.timelines.successorOf(answers[i]) == nil {
				time.AfterFunc(stragglerWait, cancel)
			}
		})
	}
	asking.Wait()
	return answers
}

func (s *surveyor) ask(ctx context.Context, config *pgx.ConnConfig) answer {
	a := answer{address: addressOf(config)}
	one := config.Copy()
	one.ValidateConnect = nil
	conn, err := pgconn.ConnectConfig(ctx, &one.Config)
	if err != nil {
		a.err = err
		return a
	}
	defer conn.Close(ctx)
	validate := s.validator(config)
	if validate == nil {
		a.preferred = true
		return a
	}
	a.readHistory(ctx, conn)
	err = validate(ctx, conn)
	_, isSecondChoice := errors.AsType[*pgconn.NotPreferredError](err)
	isNoPrimary := err != nil && !conn.IsClosed() && ctx.Err() == nil && config.ValidateConnect == nil
	if !isSecondChoice && !isNoPrimary {
		a.preferred = err == nil
		a.err = err
	}
	return a
}

// readHistory fills in the standing and the system, as far as the host tells them.
func (a *answer) readHistory(ctx context.Context, conn *pgconn.PgConn) {
	query := func(statement string) (string, error) {
		results, err := conn.Exec(ctx, statement).ReadAll()
		if err != nil {
			return "", err
		}
		if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 1 {
			return "", errors.New("expected a single value")
		}
		return string(results[0].Rows[0][0]), nil
	}
	// A broken connection also fails the next statement.
	a.Standing, _ = pgdsn.ReadStanding(query)
	a.system, _ = query("SELECT system_identifier FROM pg_control_system()")
	if a.Standby { // it may follow a promoted host that is down
		digits, _ := query("SELECT greatest(timeline_id, min_recovery_end_timeline) " +
			"FROM pg_control_checkpoint(), pg_control_recovery()")
		a.Timeline, _ = strconv.ParseUint(digits, 10, 32) // 0 means unknown
	}
}

// validator returns the check that a preferred host passes, or nil if any host does.
func (s *surveyor) validator(config *pgx.ConnConfig) pgconn.ValidateConnectFunc {
	if config.ValidateConnect == nil && s.prefersPrimary {
		return pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	return config.ValidateConnect
}
