package storemove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// attempt is one check of a move that move_from asks for, on a server that has the source.
type attempt struct {
	Selection
	self     string // the server's ID
	gather   func(Request) ([]Report, error)
	last     Status
	progress func(Status)
}

// run coordinates the move, or returns its status on the server that does.
func (a *attempt) run(ctx context.Context) Status {
	reports, err := a.gather(Request{Selection: a.Selection, Run: noServer})
	if err != nil {
		return a.status(Failed, err.Error())
	}
	if first := coordinatorOf(reports); first != nil && first.ID != a.self {
		return a.followed(*first.Status, reports)
	}
	result, err := a.coordinate(ctx)
	if reasons, waits := errors.AsType[waitError](err); waits {
		return a.status(Waiting, reasons...)
	}
	if err != nil {
		return a.status(Failed, strings.Split(err.Error(), "\n")...)
	}
	return a.statusAfter(result)
}

// lacksMove follows the name of a server that has the source of a move, but not the move.
const lacksMove = " does not have this move_from yet"

// followed returns the coordinator's status as this server shows it. The coordinator may not have seen the latest
// reloads, such as this server's own, so the reports decide which servers it still waits for.
func (a *attempt) followed(status Status, reports []Report) Status {
	if status.State != Waiting || !strings.Contains(status.Detail, lacksMove) {
		return status
	}
	var reasons []string
	for _, r := range reports {
		if r.lacksMove() {
			reasons = append(reasons, r.label()+lacksMove)
		}
	}
	if len(reasons) == 0 {
		return a.status(Waiting, "all servers now have the edit, so the move starts shortly")
	}
	return a.status(Waiting, reasons...)
}

func (r *Report) lacksMove() bool {
	return r.HasSource && r.Status == nil
}

// coordinatorOf returns the first server that has both the move and its source, or nil.
func coordinatorOf(reports []Report) *Report {
	i := slices.IndexFunc(reports, func(r Report) bool { return r.Status != nil && r.HasSource })
	if i < 0 {
		return nil
	}
	return &reports[i]
}

func (a *attempt) coordinate(ctx context.Context) (Result, error) {
	c := Coordinator{
		Selection: a.Selection,
		Ask:       a.ask,
		Say:       func(line string) { a.progress(a.status(Moving, line)) },
		Progress:  func(p Progress) { a.progress(a.status(Moving, p.String())) },
		admit:     a.admit,
	}
	reports, err := c.ask(ctx, Request{})
	if err != nil {
		return Result{}, err
	}
	// A pass also cleans up after an interrupted one, so new holders get one even if there is nothing to copy.
	result := c.verdict(reports)
	status := a.statusAfter(result)
	if status.State == Done || status.State == Held && status == a.last {
		return result, nil
	}
	return c.run(ctx)
}

func (a *attempt) ask(_ context.Context, q Request) ([]Report, error) {
	q.MoveFrom = true
	q.MaxWait = DefaultWait
	return a.gather(q)
}

// admit returns what the move must wait for, although all servers have reported.
func (a *attempt) admit(reports []Report) error {
	// A finished move waits for nothing, so the option can leave one server at a time.
	finished := !slices.ContainsFunc(reports, func(r Report) bool {
		return r.Contents == nil || len(r.Contents.Holders) > 0
	})
	if finished {
		return nil
	}
	var reasons waitError
	for _, r := range reports {
		switch {
		case r.lacksMove():
			reasons = append(reasons, r.label()+lacksMove)
		case r.Pass != nil && r.Pass.Running && r.Pass.Selection != a.Selection:
			reasons = append(reasons, fmt.Sprintf("%s is moving store %q to %q", r.label(), r.Pass.From, r.Pass.To))
		}
	}
	if len(reasons) > 0 {
		return reasons
	}
	if first := coordinatorOf(reports); first == nil || first.ID != a.self {
		return waitError{"another server takes over"}
	}
	return nil
}
