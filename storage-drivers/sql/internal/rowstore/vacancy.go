package rowstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// A store that is opened with a claim is taken only from a holder that has ended. Without proof of that, the claimant
// asks the holder, and takes silence for its end. A wrong verdict costs availability and never data, since the fence
// stops the earlier holder.

const (
	// answerTime is how long a holder may take to answer. It looks for a question once per watchInterval.
	answerTime = 10 * time.Second
	// shortAnswerTime applies if the holder has probably ended, and to one that cannot answer.
	shortAnswerTime = 3 * time.Second
	answerPoll      = 100 * time.Millisecond
)

// Presence says whether a holder has a session in the database.
type Presence uint8

// The kinds of presence.
const (
	PresenceUnknown Presence = iota
	Present
	Absent
)

// vacancy is the finding that the holder of a row has ended. The zero value allows taking the store from anyone.
type vacancy struct {
	row *storeRow
	// bySilence is set if nothing proves the end, so that a further write disproves it.
	bySilence bool
}

// acceptVacancy checks the finding against the store's row, which is locked, and deletes the notice.
func (s *Store) acceptVacancy(ctx context.Context, conn *sql.Conn, v vacancy) error {
	if s.held || !s.self.answers {
		return nil
	}
	locked, n, err := s.readNotice(ctx, conn)
	if err != nil {
		return err
	}
	isOutdated := v.row != nil && (locked.holder != v.row.holder || v.bySilence && locked != *v.row)
	if isOutdated {
		return ownedError(locked.holder)
	}
	if n != "" {
		_, err = conn.ExecContext(ctx, s.texts.notices.delete, string(n))
	}
	return err
}

// awaitVacancy fails with claim.ErrOwned while another holder runs.
func (s *Store) awaitVacancy(ctx context.Context, conn *sql.Conn) (vacancy, error) {
	role := s.claim.Role
	takesOver := s.config.TakeOver && role != claim.Command && role != claim.Returning
	if role == claim.None || takesOver || s.held {
		return vacancy{}, nil
	}
	row, n, err := s.readNotice(ctx, conn)
	if err != nil {
		return vacancy{}, err
	}
	other, _ := parseHolder(row.holder)
	switch {
	case row.holder == s.holder: // an earlier attempt was committed without a confirmation
		return vacancy{row: &row}, nil
	case row.holder == "" && role == claim.Member, other.givesWay(s.claim):
		return vacancy{}, nil
	case row.holder == "":
		return vacancy{row: &row}, nil
	case !other.answers:
		return s.observeHolder(ctx, conn, row)
	case s.isProvenGone(other, n):
		return vacancy{row: &row}, nil
	case other.wasSilent() && role != claim.Returning:
		return vacancy{row: &row, bySilence: true}, nil
	}
	return s.askHolder(ctx, conn, row, n)
}

// isProvenGone reports whether a holder has closed the store, or its process has ended. A returning server always
// waits, so that it does not get ahead of that holder's restart.
func (s *Store) isProvenGone(other holder, n notice) bool {
	return s.claim.Role != claim.Returning && (n == farewell(other) || s.self.seesEnded(other))
}

// answerTimeFor returns how long the holder of a row may take to answer. That is short if the claimant looks like the
// holder after a restart, although it may be a copy. A standby has no state directory that could show a restart.
func (s *Store) answerTimeFor(row storeRow) time.Duration {
	mayBeRestart := s.claim.Epoch == row.epoch || s.claim.Role == claim.Standby
	if mayBeRestart && s.claim.Role != claim.Returning {
		return shortAnswerTime
	}
	return answerTime
}

// askHolder leaves a question for the holder of a row, and waits for a sign of life.
func (s *Store) askHolder(ctx context.Context, conn *sql.Conn, row storeRow, n notice) (vacancy, error) {
	other, _ := parseHolder(row.holder)
	timeout := s.answerTimeFor(row)
	wasDeparting := n == departure(other) // it may have died since, so it is asked again
	if s.claim.Role != claim.Returning && !wasDeparting {
		s.config.Log.Info("Asking whether the owner of the store still runs", "owner", holderName(row.holder),
			"timeout", timeout.String())
	}
	hasWritten := false
	for waited := time.Duration(0); waited < timeout; {
		if n != question(other) && n != farewell(other) {
			if err := s.putNotice(ctx, conn, question(other)); err != nil {
				return vacancy{}, fmt.Errorf("asking its owner: %w", err)
			}
		}
		began := time.Now()
		if !wait.Sleep(ctx, answerPoll) {
			return vacancy{}, ctx.Err()
		}
		var now storeRow
		var err error
		now, n, err = s.readNotice(ctx, conn)
		waited += min(time.Since(began), watchInterval) // a database that is paused holds the owner up too
		switch {
		case err != nil:
			return vacancy{}, fmt.Errorf("asking its owner: %w", err)
		case now.holder == row.holder && s.isProvenGone(other, n):
			return vacancy{row: &now}, nil
		case now.holder != row.holder, n == "":
			return vacancy{}, ownedError(now.holder)
		case n == departure(other), now != row && wasDeparting:
			return vacancy{}, departingError(row.holder)
		case now != row && other.kind() != serverKind:
			return vacancy{}, ownedError(row.holder)
		case now != row && !hasWritten:
			// A server that keeps writing answers only if it is shutting down, so it gets the time for that.
			hasWritten = true
			timeout = waited + shortAnswerTime
		}
	}
	if hasWritten {
		return vacancy{}, ownedError(row.holder)
	}
	other.noteSilence()
	return vacancy{row: &row, bySilence: true}, nil
}

// observeHolder is askHolder for a holder that does not answer. Its writes or its session show that it runs.
func (s *Store) observeHolder(ctx context.Context, conn *sql.Conn, row storeRow) (vacancy, error) {
	if s.claim.Role == claim.Member { // its group is being upgraded
		return vacancy{}, nil
	}
	presence := PresenceUnknown
	timeout := shortAnswerTime // the session of a process that has just ended lingers for a moment
	for waited := time.Duration(0); waited < timeout; {
		began := time.Now()
		short, cancel := s.bounded(ctx)
		presence = s.tables.Presence(short, conn, row.holder)
		cancel()
		if presence == Absent && s.claim.Role != claim.Returning {
			break
		}
		if presence == Absent && timeout == shortAnswerTime {
			timeout = waited + answerTime // in which the holder may restart
		}
		if !wait.Sleep(ctx, answerPoll) {
			return vacancy{}, ctx.Err()
		}
		now, _, err := s.readNotice(ctx, conn)
		if err != nil {
			return vacancy{}, err
		}
		if now != row {
			return vacancy{}, ownedError(now.holder)
		}
		waited += min(time.Since(began), watchInterval)
	}
	if presence == Present || presence == PresenceUnknown && s.claim.Role == claim.Returning {
		return vacancy{}, inferredError(row.holder)
	}
	return vacancy{row: &row, bySilence: true}, nil
}

// farewellTimeout bounds the commit of the farewell, which may wait for a standby.
const farewellTimeout = 2 * time.Second

// sayFarewell lets the next claimant take the store at once. After a failure, that only takes longer.
func (s *Store) sayFarewell(ctx context.Context, conn *sql.Conn) {
	if !s.self.answers || !s.held || s.fenced != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, farewellTimeout)
	defer cancel()
	row, err := s.readRow(ctx, conn)
	if err == nil && row.holder == s.holder {
		err = s.putNotice(ctx, conn, farewell(s.self))
	}
	if err != nil {
		s.config.Log.Warn("Cannot record that the store was closed; the next server may wait", "error", err)
	}
}
