package rowstore

import (
	"context"
	"fmt"
)

// View is the current definition of a view for users' queries. The store itself reads none, so views are not part of
// the migrations, and a user who may not replace them keeps the old ones.
type View struct {
	Create  string
	Replace string // run if Create fails with the fault Exists
}

// viewProbe fails unless the views are current. It names the view that is made last.
const viewProbe = "SELECT COUNT(stream) FROM {messages} WHERE 1 = 0"

// updateViews creates the views, or replaces those of an earlier release.
func (s *Store) updateViews(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.Timeout)
	defer cancel()
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	var none int
	if conn.QueryRowContext(ctx, s.tables.sql(viewProbe)).Scan(&none) == nil {
		return nil
	}
	return s.tables.within(ctx, conn, func() error {
		for _, view := range s.tables.Views {
			_, err := conn.ExecContext(ctx, s.tables.sql(view.Create))
			if err != nil && s.tables.Fault(err) == Exists && view.Replace != "" {
				_, err = conn.ExecContext(ctx, s.tables.sql(view.Replace))
			}
			if err != nil && s.tables.Fault(err) != Exists {
				return fmt.Errorf("creating a view: %w", err)
			}
		}
		return nil
	})
}
