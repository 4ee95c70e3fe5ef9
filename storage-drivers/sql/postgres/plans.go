package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// A work queue or a new stream outgrows the table's statistics within seconds. So no plan may rest on them, or on the
// size that the table once had.

// amongArray is the [rowstore.Dialect.AmongArray]. Its subqueries hide the values from the planner, which then looks up
// each key. With "log = ? AND seq = ANY (?)", it reads all rows of a log that its statistics call short.
const amongArray = "(log, seq) IN (SELECT (SELECT ?::BIGINT), unnest((SELECT ?::BIGINT[])))"

// searchesTable reports whether the best plan for a statement of a pipeline depends on the size of a table.
func searchesTable(text string) bool {
	verb, _, _ := strings.Cut(text, " ")
	return (verb == "SELECT" || verb == "DELETE" || verb == "UPDATE") && !isSetting(text)
}

// cachePlans undoes avoidCachedPlans for a pipelined transaction, which names only the statements that search nothing.
const cachePlans = "SET LOCAL plan_cache_mode = auto"

// avoidCachedPlans has a new connection plan its named statements each time. They would otherwise keep scanning a table
// that was small at their first uses. Behind a pooler, where the setting would leak, no statement is named.
func avoidCachedPlans(ctx context.Context, conn *pgx.Conn) error {
	s := senderOf(conn)
	if s.mode != pgx.QueryExecModeCacheStatement {
		return nil
	}
	_, err := conn.Exec(ctx, "SET plan_cache_mode = force_custom_plan")
	s.replans = err == nil
	wasRefused := code(err) != "" && !conn.IsClosed() // by an older server or a proxy, which costs only speed
	if err == nil || wasRefused {
		return nil
	}
	_ = conn.Close(ctx) // nothing else closes it
	return fmt.Errorf("setting plan_cache_mode: %w", err)
}
