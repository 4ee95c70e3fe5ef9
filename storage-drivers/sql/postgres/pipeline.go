package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// pipeline uses the protocol's pipeline mode. A statement that fails aborts the transaction, so all later ones fail,
// and its COMMIT rolls back. If BEGIN itself fails, the guard undoes them.
var pipeline = rowstore.Pipeline{Send: send, RequireRow: requireRow, MaxBytes: 4 << 20}

// requireRow divides by the number of updated rows. Raising an error of our own would take server-side code.
func requireRow(update string) string {
	return "WITH fence AS (" + update + " RETURNING 1) SELECT 1 / COUNT(*) FROM fence"
}

// send implements [rowstore.Pipeline.Send].
func send(ctx context.Context, conn *sql.Conn, statements []rowstore.Statement) error {
	return conn.Raw(func(raw any) error {
		return senderOf(raw.(*stdlib.Conn).Conn()).send(ctx, statements)
	})
}

// sender sends the pipelines of one connection. It replaces pgx.Batch, which has one Sync at its end: the server runs
// idle_in_transaction_session_timeout only from a Sync until the next complete message, so a broker that is cut off
// inside such a batch would keep its locks.
type sender struct {
	conn      *pgx.Conn
	mode      pgx.QueryExecMode
	replans   bool                                    // see avoidCachedPlans
	described map[string]*pgconn.StatementDescription // by the text, of which a store has a fixed number
	builder   pgx.ExtendedQueryBuilder
}

func senderOf(conn *pgx.Conn) *sender {
	const key = "trellis.sender"
	s, found := conn.PgConn().CustomData()[key].(*sender)
	if !found {
		s = &sender{
			conn: conn, mode: conn.Config().DefaultQueryExecMode,
			described: make(map[string]*pgconn.StatementDescription),
		}
		conn.PgConn().CustomData()[key] = s
	}
	return s
}

func (s *sender) send(ctx context.Context, statements []rowstore.Statement) error {
	if s.replans && strings.HasPrefix(statements[0].Text, "BEGIN") {
		statements = slices.Concat(statements[:1], []rowstore.Statement{{Text: cachePlans}}, statements[1:])
	}
	steps, last := plan(statements)
	if err := s.describe(ctx, steps); err != nil {
		return err
	}
	p := s.conn.PgConn().StartPipeline(ctx)
	defer func() { s.builder = pgx.ExtendedQueryBuilder{} }() // it holds the largest statement
	for _, step := range steps {
		if err := s.queue(p, step.Statement); err != nil {
			_ = s.conn.Close(ctx) // nothing else discards the queued statements
			return cmp.Or(err, p.Close())
		}
		if step.sync {
			p.SendPipelineSync()
		}
	}
	err := p.Flush()
	if err == nil {
		err = s.receive(p, steps[:last+1])
	}
	return cmp.Or(err, p.Close()) // which reads the results of the last guard
}

// step is a statement of a pipeline, and whether a Sync follows it.
type step struct {
	rowstore.Statement
	sync bool
}

// guard fails outside a transaction block, and has no effect inside one. The server skips statements after an error
// only until the next Sync, so if BEGIN fails, each later Sync would commit its statement without the fence. The guard
// rolls that statement back. It must follow the statement: a message before it would stop the idle timeout.
var guard = []step{
	{Text: "SAVEPOINT guard"},
	{Text: "RELEASE SAVEPOINT guard"},
}

// plan adds the guards and Syncs to statements, and returns the index of the last statement's step.
func plan(statements []rowstore.Statement) (steps []step, last int) {
	skippedWithBegin := false // no Sync lies between BEGIN and this statement
	for i, statement := range statements {
		last = len(steps)
		steps = append(steps, step{Statement: statement})
		if strings.HasPrefix(statement.Text, "BEGIN") {
			skippedWithBegin = true
		}
		if i < len(statements)-1 && isSetting(statement.Text) {
			continue
		}
		if !skippedWithBegin && statement.Text != "COMMIT" {
			steps = append(steps, guard...)
		}
		steps[len(steps)-1].sync = true
		skippedWithBegin = false
	}
	return steps, last
}

// isSetting reports whether a statement is one that only sets up the transaction, and so takes no lock.
func isSetting(text string) bool {
	return strings.HasPrefix(text, "BEGIN") || strings.HasPrefix(text, "SET ") ||
		strings.HasPrefix(text, "SELECT set_config(")
}

// describe asks for the parameter types of new statements in one round trip, and prepares them if the connection keeps
// statements.
func (s *sender) describe(ctx context.Context, steps []step) error {
	if s.mode == pgx.QueryExecModeExec || s.mode == pgx.QueryExecModeSimpleProtocol {
		return nil
	}
	var texts []string
	for _, statement := range steps {
		if s.described[statement.Text] == nil && !slices.Contains(texts, statement.Text) {
			texts = append(texts, statement.Text)
		}
	}
	if len(texts) == 0 {
		return nil
	}
	p, names := s.conn.PgConn().StartPipeline(ctx), make([]string, len(texts))
	for i, text := range texts {
		if s.mode == pgx.QueryExecModeCacheStatement && !searchesTable(text) {
			names[i] = "t" + strconv.Itoa(len(s.described)+i)
		}
		p.SendPrepare(names[i], text, nil)
	}
	err := p.Sync()
	for i := 0; i < len(texts) && err == nil; i++ { // after a failure, the server skips the other statements
		err = s.receiveDescription(p, names[i], texts[i])
	}
	return cmp.Or(err, p.Close())
}

func (s *sender) receiveDescription(p *pgconn.Pipeline, name, text string) error {
	result, err := p.GetResults()
	if err != nil {
		return err
	}
	description, isDescription := result.(*pgconn.StatementDescription)
	if !isDescription {
		return fmt.Errorf("the server has described a statement with %T", result)
	}
	description.Name = name
	s.described[text] = description
	return nil
}

func (s *sender) queue(p *pgconn.Pipeline, statement rowstore.Statement) error {
	description, b := s.described[statement.Text], &s.builder
	if err := b.Build(s.conn.TypeMap(), description, statement.Args); err != nil {
		return fmt.Errorf("encoding a statement: %w", err)
	}
	switch {
	case description == nil:
		p.SendQueryParams(statement.Text, b.ParamValues, nil, b.ParamFormats, b.ResultFormats)
	case description.Name == "":
		p.SendQueryParams(statement.Text, b.ParamValues, description.ParamOIDs, b.ParamFormats, b.ResultFormats)
	default:
		p.SendQueryPrepared(description.Name, b.ParamValues, b.ParamFormats, b.ResultFormats)
	}
	return nil
}

// receive reads the results of some steps until one has failed, and scans the rows that they ask for.
func (s *sender) receive(p *pgconn.Pipeline, steps []step) error {
	for len(steps) > 0 {
		result, err := p.GetResults()
		if err != nil {
			return err
		}
		if _, isSync := result.(*pgconn.PipelineSync); isSync {
			continue
		}
		rows, isRows := result.(*pgconn.ResultReader)
		if !isRows {
			return fmt.Errorf("the server has answered a statement with %T", result)
		}
		into := steps[0].Into
		steps = steps[1:]
		var scanned error
		if len(into) > 0 {
			scanned = s.scanFirst(rows, into)
		}
		if _, err := rows.Close(); err != nil || scanned != nil {
			return cmp.Or(err, scanned)
		}
	}
	return nil
}

func (s *sender) scanFirst(rows *pgconn.ResultReader, into []any) error {
	if !rows.NextRow() {
		return sql.ErrNoRows
	}
	return pgx.ScanRow(s.conn.TypeMap(), rows.FieldDescriptions(), rows.Values(), into...)
}
