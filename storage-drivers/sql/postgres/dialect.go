package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// oldest is the oldest supported server_version_num.
const oldest = 12_00_00

// dialect is PostgreSQL's.
func dialect(settings *option.Settings, log *slog.Logger) *rowstore.Dialect {
	s := session{
		always:  rowstore.Sync.Get(settings) == rowstore.SyncAlways,
		trusted: rowstore.TrustDurability.Get(settings),
		timeout: rowstore.Timeout.Get(settings),
		log:     log,
	}
	d := &rowstore.Dialect{
		Unprepared:   true, // pgx caches statements, unless a pooler is in between
		Pipeline:     &pipeline,
		Numbered:     true,
		Upsert:       rowstore.OnConflict,
		Arrays:       arrayType,
		AmongArray:   amongArray,
		Migrations:   migrations,
		Views:        views,
		Evict:        evict,
		Fault:        fault,
		Presence:     presence,
		Standing:     standing,
		VerifyCommit: verifyCommit,
	}
	if !s.always {
		d.Flush = flushLog
	}
	d.PrepareSnapshot = prepareSnapshot
	d.Prepare = func(ctx context.Context, conn *sql.Conn) (class storage.Class, err error) {
		class, err = s.verify(ctx, conn)
		if err == nil {
			d.Begin, err = s.begin(ctx, conn)
		}
		return class, err
	}
	return d
}

// arrayType is the type of an array for unnest.
func arrayType(bytes bool) string {
	if bytes {
		return "BYTEA[]"
	}
	return "BIGINT[]"
}

// session checks the server and chooses the settings of write transactions.
type session struct {
	always  bool
	trusted bool // the operator vouches for the durability of commits
	timeout time.Duration
	log     *slog.Logger
}

// verify refuses a server that is too old or not durable enough, and returns the class of its commits.
func (s session) verify(ctx context.Context, conn *sql.Conn) (storage.Class, error) {
	version, known, err := show(ctx, conn, "server_version_num")
	if err != nil {
		return 0, err
	}
	if number, err := strconv.Atoi(version); known && err == nil && number < oldest {
		return 0, fmt.Errorf("the server is too old: version %d.%d, and the oldest that works is %d",
			number/10000, number/100%100, oldest/10000)
	}
	if !s.always {
		return storage.SurvivesProcess, nil
	}
	if s.trusted {
		return storage.SurvivesPower, nil
	}
	return storage.SurvivesPower, s.verifyDurable(ctx, conn)
}

// begin returns the statements that start a write transaction. Settings are local to the transaction: behind a
// pooler, session settings would leak to other clients and be missing from our next transaction.
func (s session) begin(ctx context.Context, conn *sql.Conn) (string, error) {
	commit := "SET LOCAL synchronous_commit = off"
	if s.always { // other values than off, such as remote_apply, are the operator's choice
		commit = "SELECT set_config('synchronous_commit', 'on', true) " +
			"WHERE current_setting('synchronous_commit') = 'off'"
	}
	// The transaction of an unreachable broker must not block a takeover, even by a user who may not end its session.
	const idle = "idle_in_transaction_session_timeout"
	var text strings.Builder
	text.WriteString("BEGIN ISOLATION LEVEL READ COMMITTED")
	for _, setting := range []struct{ name, statement string }{
		{idle, fmt.Sprintf("SET LOCAL %s = %d", idle, min(2*s.timeout.Milliseconds(), math.MaxInt32))},
		{"synchronous_commit", commit},
		// Every order that we ask for has an index. With stale statistics, as after a burst of writes, the planner
		// would rather read and sort a whole log for each step of a purge.
		{"enable_sort", "SET LOCAL enable_sort = off"},
	} {
		// Servers that only speak the protocol may lack a setting, or the means to change it.
		_, err := conn.ExecContext(ctx, "BEGIN; "+setting.statement+"; ROLLBACK")
		if err != nil {
			_, _ = conn.ExecContext(ctx, "ROLLBACK") // the next statement reports a connection that has failed
		}
		switch {
		case err == nil:
			text.WriteString("; " + setting.statement)
		case !unknownSetting(err):
			return "", fmt.Errorf("setting %s: %w", setting.name, err)
		}
	}
	level, _, err := show(ctx, conn, "client_min_messages")
	if level == "error" { // verifyCommit needs the warnings
		text.WriteString("; SET LOCAL client_min_messages = warning")
	}
	return text.String(), err
}

// whenSafe says, for each setting, when a server loses nothing without it.
var whenSafe = map[string]string{
	"fsync":            "That is safe only if other machines store each commit before it returns, as in Neon.",
	"full_page_writes": "That is safe only on storage that never writes half a page, such as ZFS or Neon.",
}

// verifyDurable refuses a server that may lose committed transactions.
func (s session) verifyDurable(ctx context.Context, conn *sql.Conn) error {
	for _, setting := range []string{"fsync", "full_page_writes", "synchronous_commit"} {
		value, known, err := show(ctx, conn, setting)
		switch {
		case err != nil:
			return err
		case !known:
			s.log.Warn("The database lacks a durability setting; assuming it is durable", "setting", setting)
		case value == "off" && setting != "synchronous_commit": // which each transaction turns on
			return rowstore.NotDurable("its setting "+setting+" is off", whenSafe[setting])
		}
	}
	return nil
}

// inOneRoundTrip is the first argument of a statement that runs only once on a connection, and so is not prepared.
const inOneRoundTrip = pgx.QueryExecModeExec

// show returns the value of a setting, if the server has it.
func show(ctx context.Context, conn *sql.Conn, setting string) (value string, known bool, err error) {
	err = conn.QueryRowContext(ctx, "SHOW "+setting, inOneRoundTrip).Scan(&value)
	if unknownSetting(err) {
		return "", false, nil
	}
	return value, true, err
}
