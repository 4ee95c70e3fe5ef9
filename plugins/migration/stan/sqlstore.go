package stan

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/plugins/migration/stanstore"
	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// sqlSource is an SQL store. Its statements hold only integers from the database itself, so they need no
// placeholders, whose syntax differs between databases.
type sqlSource struct {
	driver string
	db     *sql.DB
}

// Database returns the SQL store that the options driver and source name. The storage driver of that name must be
// linked into the program, because it registers the database/sql driver.
func Database(driver, source string) (Source, error) {
	registered := driver
	if driver == "postgres" {
		registered = "pgx"
	}
	if len(sql.Drivers()) == 0 {
		return nil, fmt.Errorf("the %s database: this is a slim build, without the SQL drivers", driver)
	}
	db, err := sql.Open(registered, stanstore.DSN(driver, source))
	if err != nil {
		return nil, fmt.Errorf("the %s database: %w", driver, err)
	}
	return &sqlSource{driver, db}, nil
}

func (s *sqlSource) String() string { return "the " + s.driver + " database" }
func (s *sqlSource) Close() error   { return s.db.Close() }

// each runs a query, and calls visit after it has scanned each row into the destinations.
func (s *sqlSource) each(ctx context.Context, query string, into []any, visit func() error) error {
	rows, err := s.db.QueryContext(ctx, query)
	if err != nil {
		return fmt.Errorf("sql: error executing %q: %w", query, err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return fmt.Errorf("sql: error reading the result of %q: %w", query, err)
		}
		if err := visit(); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return fmt.Errorf("sql: error executing %q: %w", query, err)
	}
	return nil
}

// isMissingTable recognizes that error of PostgreSQL, MySQL and SQLite without importing their drivers.
func isMissingTable(err error) bool {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState() == "42P01"
	}
	return err != nil && (strings.Contains(err.Error(), "Error 1146") || strings.Contains(err.Error(), "no such table"))
}

type sqlChannel struct {
	id          int64
	name        string
	first, last uint64 // of the stored messages
	maxSeq      uint64 // the last sequence, if all messages have expired
}

func (s *sqlSource) channels(ctx context.Context) (all []sqlChannel, err error) {
	const query = "SELECT c.id, c.name, COALESCE(c.maxseq, 0), " +
		"COALESCE((SELECT MIN(m.seq) FROM Messages m WHERE m.id = c.id), 0), " +
		"COALESCE((SELECT MAX(m.seq) FROM Messages m WHERE m.id = c.id), 0) " +
		"FROM Channels c WHERE c.deleted = FALSE ORDER BY c.id"
	var c sqlChannel
	err = s.each(ctx, query, []any{&c.id, &c.name, &c.maxSeq, &c.first, &c.last}, func() error {
		all = append(all, c)
		return nil
	})
	return all, err
}

// Fingerprint hashes the channels' sequences and the subscriptions.
func (s *sqlSource) Fingerprint(ctx context.Context) (string, error) {
	hash, rows := sha256.New(), 0
	for i, query := range []string{
		"SELECT version, proto FROM ServerInfo",
		"SELECT subid, proto FROM Subscriptions WHERE deleted = FALSE ORDER BY subid",
		"SELECT COUNT(*), MAX(p.row) FROM SubsPending p GROUP BY p.subid ORDER BY p.subid",
	} {
		var number, bytes []byte
		err := s.each(ctx, query, []any{&number, &bytes}, func() error {
			rows++
			_, err := fmt.Fprintf(hash, "%d %q %q", i, number, bytes)
			return err
		})
		if i == 0 && isMissingTable(err) {
			return "", nil
		} else if err != nil {
			return "", err
		}
	}
	channels, err := s.channels(ctx)
	if err != nil || rows+len(channels) == 0 {
		return "", err
	}
	fmt.Fprint(hash, channels)
	return fmt.Sprintf("sql:%x", hash.Sum(nil)), nil
}

func (s *sqlSource) info(ctx context.Context, _ *reader) (info *serverInfo, err error) {
	var version int
	var record []byte
	err = s.each(ctx, "SELECT version, proto FROM ServerInfo", []any{&version, &record}, func() (err error) {
		if version != 1 {
			return fmt.Errorf("sql: unsupported version: %d (supports [1..1])", version)
		}
		if info, err = decodeServerInfo(record); err != nil {
			return fmt.Errorf("table ServerInfo: %w", err)
		}
		return nil
	})
	return info, err
}

func (s *sqlSource) read(ctx context.Context, r *reader) error {
	channels, err := s.channels(ctx)
	if err != nil {
		return err
	}
	for _, c := range channels {
		if c.last > 0 {
			r.total += c.last - c.first + 1
		}
	}
	if err := s.readClients(ctx, r); err != nil {
		return err
	}
	for _, c := range channels {
		if err := s.readChannel(ctx, r, c); err != nil {
			return fmt.Errorf("channel %q: %w", c.name, err)
		}
	}
	return nil
}

func (s *sqlSource) readClients(ctx context.Context, r *reader) error {
	var id string
	var inbox, record []byte
	return s.each(ctx, "SELECT id, hbinbox, proto FROM Clients ORDER BY id", []any{&id, &inbox, &record}, func() error {
		c, err := decodeClient(record) // empty in rows from before that column existed
		if err != nil {
			return fmt.Errorf("table Clients, id %q: %w", id, err)
		}
		r.addClient(importer.ImportedClient{ID: id, HeartbeatInbox: string(inbox), ConnID: c.ConnID})
		return nil
	})
}

func (s *sqlSource) readChannel(ctx context.Context, r *reader, c sqlChannel) error {
	if err := r.beginChannel(ctx, c.name); err != nil {
		return err
	}
	var seq uint64
	var record []byte
	query := fmt.Sprintf("SELECT seq, data FROM Messages WHERE id = %d ORDER BY seq", c.id)
	err := s.each(ctx, query, []any{&seq, &record}, func() error {
		m, err := r.message(record)
		if err == nil && m.Sequence != seq {
			err = fmt.Errorf("it holds message %d", m.Sequence)
		}
		if err != nil {
			return fmt.Errorf("table Messages, id %d, seq %d: %w", c.id, seq, err)
		}
		r.done++
		return r.addMessage(ctx, m)
	})
	if err != nil {
		return err
	}
	subscriptions, err := s.subscriptions(ctx, c.id)
	if err != nil {
		return err
	}
	for _, sub := range subscriptions {
		if err := s.readPending(ctx, sub); err != nil {
			return err
		}
		r.addSubscription(sub)
	}
	return r.endChannel(ctx, max(r.last, c.maxSeq))
}

func (s *sqlSource) subscriptions(ctx context.Context, channel int64) (all []*subscription, err error) {
	var id, lastSent uint64
	var record []byte
	query := fmt.Sprintf(
		"SELECT subid, lastsent, proto FROM Subscriptions WHERE id = %d AND deleted = FALSE ORDER BY subid", channel)
	err = s.each(ctx, query, []any{&id, &lastSent, &record}, func() error {
		sub, err := decodeSubscription(record)
		if err != nil {
			return fmt.Errorf("table Subscriptions, subid %d: %w", id, err)
		}
		sub.id, sub.state.LastSent = id, max(sub.state.LastSent, lastSent)
		all = append(all, sub)
		return nil
	})
	return all, err
}

// readPending replays a subscription's rows. Without caching, a row is one pending sequence. With caching, it holds
// JSON arrays of the sequences that were sent and acknowledged since the previous row.
func (s *sqlSource) readPending(ctx context.Context, sub *subscription) error {
	var row, seq, lastSent uint64
	var sent, acknowledged []byte
	query := fmt.Sprintf(
		"SELECT p.row, p.seq, p.lastsent, p.pending, p.acks FROM SubsPending p WHERE p.subid = %d ORDER BY p.row", sub.id)
	return s.each(ctx, query, []any{&row, &seq, &lastSent, &sent, &acknowledged}, func() error {
		if seq > 0 {
			sub.sent(seq)
			return nil
		}
		sub.state.LastSent = max(sub.state.LastSent, lastSent)
		err := errors.Join(
			eachSequence(sent, sub.sent),
			eachSequence(acknowledged, func(seq uint64) { delete(sub.pending, seq) }),
		)
		if err != nil {
			return fmt.Errorf("table SubsPending, subid %d, row %d: %w", sub.id, row, err)
		}
		return nil
	})
}

func eachSequence(array []byte, visit func(uint64)) error {
	if len(array) == 0 {
		return nil
	}
	var sequences []uint64
	err := json.Unmarshal(array, &sequences)
	for _, seq := range sequences {
		visit(seq)
	}
	return err
}
