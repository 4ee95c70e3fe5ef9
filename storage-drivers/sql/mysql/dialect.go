package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// The minimum requirements of a server.
const (
	oldestMySQL   = 8
	oldestMariaDB = 10
	packet        = 16 << 20 // max_allowed_packet
)

// dialect is that of MariaDB and MySQL.
func dialect(settings *option.Settings, log *slog.Logger) *rowstore.Dialect {
	s := session{
		always:  rowstore.Sync.Get(settings) == rowstore.SyncAlways,
		trusted: rowstore.TrustDurability.Get(settings),
		timeout: rowstore.Timeout.Get(settings),
		log:     log,
	}
	d := &rowstore.Dialect{
		Begin:      "BEGIN",
		Upsert:     onDuplicate,
		Migrations: migrations,
		Views:      views,
		Label:      label,
		Evict:      evict,
		Presence:   presence,
		Fault:      fault,
	}
	if !s.always {
		d.Flush = s.flushLog
	}
	d.PrepareSnapshot = prepareSnapshot
	d.Prepare = func(ctx context.Context, conn *sql.Conn) (storage.Class, error) {
		d.Pipeline = pipelineOf(ctx, conn)
		return s.prepare(ctx, conn)
	}
	return d
}

// onDuplicate is MySQL's equivalent of ON CONFLICT.
func onDuplicate(key string, columns []string) string {
	if len(columns) == 0 {
		columns = []string{key} // which changes nothing
	}
	changes := make([]string, len(columns))
	for i, column := range columns {
		changes[i] = column + " = VALUES(" + column + ")"
	}
	return "ON DUPLICATE KEY UPDATE " + strings.Join(changes, ", ")
}

// session makes a connection ready to write.
type session struct {
	always  bool
	trusted bool // the operator vouches for the durability of commits
	timeout time.Duration
	log     *slog.Logger
}

func (s session) prepare(ctx context.Context, conn *sql.Conn) (storage.Class, error) {
	if err := verifyServer(ctx, conn); err != nil {
		return 0, err
	}
	if err := s.limitIdleTransactions(ctx, conn); err != nil {
		return 0, err
	}
	if !s.always {
		return storage.SurvivesProcess, nil
	}
	if s.trusted {
		return storage.SurvivesPower, s.warnOfDelayedLog(ctx, conn)
	}
	return storage.SurvivesPower, verifyDurable(ctx, conn)
}

// limitIdleTransactions keeps the transaction of an unreachable broker from blocking a takeover, even by a user who may
// not kill its connection. MySQL has no such setting.
func (s session) limitIdleTransactions(ctx context.Context, conn *sql.Conn) error {
	if readonly.Requested(ctx) { // its transaction blocks nobody, and may wait for the reader of a backup
		return nil
	}
	_, err := conn.ExecContext(ctx, "SET SESSION idle_transaction_timeout = ?", int64(2*s.timeout/time.Second)+1)
	if number(err) == unknownVariable {
		return nil
	}
	return err
}

// verifyServer refuses a server that is too old, or whose max_allowed_packet is too small.
func verifyServer(ctx context.Context, conn *sql.Conn) error {
	var version string
	var most int
	if err := conn.QueryRowContext(ctx, "SELECT VERSION(), @@max_allowed_packet").Scan(&version, &most); err != nil {
		return err
	}
	oldest := oldestMySQL
	if strings.Contains(version, "MariaDB") {
		oldest = oldestMariaDB
	}
	major, _, _ := strings.Cut(version, ".")
	if n, err := strconv.Atoi(major); err == nil && n < oldest {
		return fmt.Errorf("the server is too old: version %s, and the oldest that works is %d", version, oldest)
	}
	if most < packet {
		return fmt.Errorf("the packet limit is %d bytes, and %d are needed: raise its setting max_allowed_packet",
			most, packet)
	}
	return nil
}

// whenSafe says when a server that verifyDurable refuses loses nothing.
const whenSafe = "For innodb_doublewrite, that is safe on storage that never writes half a page, such as ZFS. " +
	"For any other setting, it is safe only if other machines store each commit before it returns."

// verifyDurable refuses a server that may lose committed transactions.
func verifyDurable(ctx context.Context, conn *sql.Conn) error {
	var flush, doublewrite, method, binlog, syncBinlog string
	err := conn.QueryRowContext(ctx,
		"SELECT @@innodb_flush_log_at_trx_commit, @@innodb_doublewrite, COALESCE(@@innodb_flush_method, ''), "+
			"@@log_bin, @@sync_binlog").
		Scan(&flush, &doublewrite, &method, &binlog, &syncBinlog)
	if err != nil {
		return err
	}
	var wrong []string
	complain := func(setting, value, want string) {
		wrong = append(wrong, fmt.Sprintf("its setting %s is %s, and has to be %s", setting, value, want))
	}
	if flush != "1" && flush != "3" {
		complain("innodb_flush_log_at_trx_commit", flush, "1")
	}
	if off := strings.ToUpper(doublewrite); off == "0" || off == "OFF" || off == "DETECT_ONLY" {
		complain("innodb_doublewrite", doublewrite, "ON")
	}
	if strings.EqualFold(method, "nosync") || strings.EqualFold(method, "littlesync") {
		complain("innodb_flush_method", method, "fsync or O_DIRECT")
	}
	// With a binary log a commit is final when that is on disk, and InnoDB's own log is not waited for.
	if binlog != "0" && !strings.EqualFold(binlog, "OFF") && syncBinlog != "1" {
		complain("sync_binlog", syncBinlog, "1 while log_bin is on")
	}
	if len(wrong) > 0 {
		return rowstore.NotDurable(strings.Join(wrong, "; "), whenSafe)
	}
	return nil
}

// warnOfDelayedLog warns of the one setting that no storage can make up for, and that a session cannot change.
func (s session) warnOfDelayedLog(ctx context.Context, conn *sql.Conn) error {
	var flush string
	err := conn.QueryRowContext(ctx, "SELECT @@innodb_flush_log_at_trx_commit").Scan(&flush)
	if number(err) == unknownVariable {
		return nil
	}
	if flush == "0" {
		s.log.Warn("The database writes commits only once a second. Despite trust_durability, its crash loses " +
			"acknowledged messages unless other machines have them. Set innodb_flush_log_at_trx_commit to 1")
	}
	return err
}
