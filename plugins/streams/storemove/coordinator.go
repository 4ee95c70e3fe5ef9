package storemove

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// DefaultWait is the usual time for which a server may be silent, or the move of a stream blocked.
	DefaultWait = 30 * time.Second
	// maxPasses bounds the passes on one server, where clients may keep creating streams in the store.
	maxPasses = 3
	// retryPause is the time between two requests while a server is silent.
	retryPause = 250 * time.Millisecond
	// minStreamWait is the least time that the move of a stream gets for an election or a catch-up.
	minStreamWait = 10 * time.Second
)

// Coordinator empties a store on all servers.
type Coordinator struct {
	Selection
	// Ask sends a request to one server, which passes it on to the others.
	Ask func(context.Context, Request) ([]Report, error)
	// Wait is how long a server may be silent, or the move of a stream blocked.
	Wait time.Duration
	// Say gets a line for each step, and Progress the state of the server that is working.
	Say      func(line string)
	Progress func(Progress)

	// admit, if set, sees each complete set of reports. An error ends the move.
	admit func([]Report) error

	seen     map[string]bool // the servers that have reported the store; nil until one has answered
	passes   map[string]int  // by the server's name
	failures []string
}

// Progress is how far a pass has come.
type Progress struct {
	Server         string
	Moved, Items   int
	Copied, OfSize uint64 // bytes
}

// Result is the state at the end of a move.
type Result struct {
	// Incomplete is set if something that was selected may still be in the store.
	Incomplete bool
	// Failures says why.
	Failures []string
	// Holders says why the store cannot be removed. It is empty only if every server has confirmed that it can.
	Holders []string
	// Staying says what was selected but cannot be in the target, and what to do about it.
	Staying []string
	Notes   []string
}

// waitError lists what a move waits for, such as servers that have given no report.
type waitError []string

func (e waitError) Error() string { return strings.Join(e, "; ") }

// Run moves what is selected. It returns an error if it refuses to, or cannot reach any server.
func (c *Coordinator) Run(ctx context.Context) (Result, error) {
	result, err := c.run(ctx)
	if silent, ok := errors.AsType[waitError](err); ok {
		return Result{Incomplete: true, Failures: c.failures, Holders: silent}, nil
	}
	return result, err
}

func (c *Coordinator) run(ctx context.Context) (Result, error) {
	c.passes = make(map[string]int)
	reports, err := c.ask(ctx, Request{})
	if err != nil {
		return Result{}, err
	}
	if err := c.checkSelection(reports); err != nil {
		return Result{}, err
	}
	for {
		next := c.choose(reports)
		if next == nil {
			return c.verdict(reports), nil
		}
		if err := c.checkTargets(reports); err != nil {
			return Result{}, errors.Join(err, c.failure())
		}
		if err := c.runPass(ctx, next); err != nil {
			return Result{}, err
		}
		reports, err = c.ask(ctx, Request{})
		if err != nil {
			return Result{}, err
		}
	}
}

func (c *Coordinator) failure() error {
	if len(c.failures) == 0 {
		return nil
	}
	return errors.New(strings.Join(c.failures, "\n"))
}

// ask returns a report of every server, and waits for those that are silent.
func (c *Coordinator) ask(ctx context.Context, q Request) ([]Report, error) {
	q.Selection = c.Selection
	q.MaxWait = max(c.Wait, minStreamWait)
	said := false
	for began := time.Now(); ; {
		reports, err := c.Ask(ctx, q)
		if err != nil && c.seen == nil {
			return nil, err
		}
		silent := slices.Concat(silentServers(reports, q), c.vanished(reports), ownerless(reports, q))
		if err != nil {
			silent = waitError{fmt.Sprintf("the server that the command is connected to does not answer: %v", err)}
		}
		if len(silent) == 0 && c.admit != nil {
			return reports, c.admit(reports)
		}
		if len(silent) == 0 {
			return reports, nil
		}
		if time.Since(began) >= c.Wait {
			return nil, silent
		}
		if !said {
			c.Say("waiting: " + silent.Error())
			said = true
		}
		q.Run = "" // no further stream is taken up meanwhile
		if !wait.Sleep(ctx, retryPause) {
			return nil, ctx.Err()
		}
	}
}

// silentServers describes the servers whose report is missing, although one of the others expects it.
func silentServers(reports []Report, q Request) (silent waitError) {
	answered := make(map[string]bool)
	var members, nodes []string
	for _, r := range reports {
		answered["server "+r.Server] = true
		answered["node "+r.Node] = true
		members = append(members, r.Members...)
		nodes = append(nodes, r.Nodes...)
		if r.Error != "" || r.Contents == nil && (q.Run == "" || q.Run == r.ID) {
			silent = append(silent, fmt.Sprintf("%s %s", r.label(), cmp.Or(r.Error, "has sent no report")))
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(members))) {
		if !answered["server "+name] {
			silent = append(silent, name+" is down")
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		if !answered["node "+id] {
			silent = append(silent, fmt.Sprintf("node %s of NATS Streaming is down", id))
		}
	}
	if len(reports) == 0 {
		silent = append(silent, "no server has sent a report")
	}
	return silent
}

// ownerless describes a shared store that no server has open, so that its contents are unknown.
func ownerless(reports []Report, q Request) waitError {
	shared := ""
	for _, r := range reports {
		if q.Run != "" || r.Contents == nil || r.Contents.Owns || r.Contents.Refusal != "" {
			return nil
		}
		shared = cmp.Or(shared, r.Contents.Shared)
	}
	if shared == "" {
		return nil
	}
	return waitError{fmt.Sprintf("no server has the shared store %q open", shared)}
}

// vanished describes the servers that have the store and no longer report, although no other server expects them.
func (c *Coordinator) vanished(reports []Report) (silent waitError) {
	if c.seen == nil {
		c.seen = make(map[string]bool)
	}
	missing := maps.Clone(c.seen)
	for _, r := range reports {
		delete(missing, r.label())
		if r.Contents != nil && r.Contents.Configured && r.Members == nil && r.Node == "" && len(reports) > 1 {
			c.seen[r.label()] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		silent = append(silent, name+" is down")
	}
	return silent
}

// label names the server in messages.
func (r *Report) label() string {
	switch {
	case r.Server != "" && r.Server != r.ID:
		return r.Server
	case r.Node != "":
		return "node " + r.Node
	case r.Server != "":
		return "server " + r.Server[:min(len(r.Server), 8)]
	}
	return "a server"
}

// checkSelection refuses names that no server knows, which would otherwise pass as an empty store.
func (c *Coordinator) checkSelection(reports []Report) error {
	known := func(r Report) bool { return r.Contents.Configured || len(r.Contents.Holders) > 0 }
	matches := func(r Report) bool { return r.Contents.Matches > 0 }
	switch {
	case !slices.ContainsFunc(reports, known):
		return fmt.Errorf("no server has a store %q open", c.From)
	case c.Narrowed() && !slices.ContainsFunc(reports, matches):
		return errors.New("no stream matches --account and --stream")
	case slices.ContainsFunc(reports, func(r Report) bool { return r.Contents.Items > 0 }):
		return nil
	}
	for _, r := range reports {
		if r.Contents.Elsewhere != "" {
			return fmt.Errorf("%s: nothing has moved. Name its store with --from", r.Contents.Elsewhere)
		}
	}
	return nil
}

// checkTargets refuses to go on if a server cannot take what it has left to move.
func (c *Coordinator) checkTargets(reports []Report) error {
	var problems []error
	for _, r := range reports {
		switch contents := r.Contents; {
		case r.Pass != nil && r.Pass.Running && r.Pass.Selection != c.Selection:
			problems = append(problems, fmt.Errorf("%s: another move, from %q to %q, has not ended yet",
				r.label(), r.Pass.From, r.Pass.To))
		case contents.Refusal != "":
			problems = append(problems, fmt.Errorf("%s: %s", r.label(), contents.Refusal))
		case contents.Room >= 0 && contents.Needed > uint64(contents.Room):
			problems = append(problems, fmt.Errorf("%s: store %q needs about %s, but has room for %s: "+
				"free some space, or move a part with --account or --stream",
				r.label(), c.To, bytesize.Format(contents.Needed), bytesize.Format(uint64(contents.Room))))
		}
	}
	return errors.Join(problems...)
}

// choose returns the server that works next, or nil. One that is working goes on, so that two commands agree.
func (c *Coordinator) choose(reports []Report) *Report {
	i := slices.IndexFunc(reports, func(r Report) bool { return r.Pass != nil && r.Pass.Running })
	if i < 0 {
		i = slices.IndexFunc(reports, func(r Report) bool {
			passes := c.passes[r.label()]
			return r.Contents.Configured && (passes == 0 || r.Contents.Items > 0 && passes < maxPasses)
		})
	}
	if i < 0 {
		return nil
	}
	return &reports[i]
}

// runPass has a server move its contents. It returns early if the server was restarted, or another one was silent.
func (c *Coordinator) runPass(ctx context.Context, server *Report) error {
	name, first := server.label(), server.Contents
	progress := Progress{Server: name, Items: first.Items, OfSize: first.Bytes}
	if first.Items > 0 {
		c.Say(fmt.Sprintf("%s: moving %s, %s%s", name, items(first.Items), bytesize.Format(first.Bytes), roomOf(first)))
	}
	for q := (Request{Run: server.ID, Pass: rand.Text()}); ; {
		reports, err := c.ask(ctx, q)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(reports, func(r Report) bool { return r.ID == server.ID })
		if i < 0 {
			return nil
		}
		status, left := reports[i].Pass, reports[i].Contents
		if status == nil || status.Selection != c.Selection || !status.Running && status.ID != q.Pass {
			if !wait.Sleep(ctx, retryPause) { // the pass has not started; the next reports say why
				return ctx.Err()
			}
			return nil
		}
		q.Pass = status.ID // it may be that of an earlier command
		if !status.Running {
			c.endPass(name, status)
			return nil
		}
		progress.Moved = max(first.Items-left.Items, 0)
		progress.Copied = first.Bytes - min(left.Bytes, first.Bytes)
		c.Progress(progress)
	}
}

func (c *Coordinator) endPass(server string, status *PassStatus) {
	c.passes[server]++
	if status.Moved > 0 {
		c.Say(fmt.Sprintf("%s: moved %s", server, items(status.Moved)))
	}
	if status.Failed == 0 {
		return
	}
	c.passes[server] = maxPasses
	for _, failure := range status.Failures {
		c.failures = append(c.failures, server+": "+failure)
	}
	if more := status.Failed - len(status.Failures); more > 0 {
		c.failures = append(c.failures, fmt.Sprintf("%s: %d more; see its log", server, more))
	}
}

func items(n int) string {
	if n == 1 {
		return "1 item"
	}
	return fmt.Sprintf("%d items", n)
}

func roomOf(c *Contents) string {
	if c.Room < 0 {
		return "; the target's free space is unknown"
	}
	return "; the target has room for " + bytesize.Format(uint64(c.Room))
}

func (c *Coordinator) verdict(reports []Report) Result {
	result := Result{Incomplete: len(c.failures) > 0, Failures: c.failures}
	for _, r := range reports {
		result.Incomplete = result.Incomplete || r.Contents.Items > 0
		for _, holder := range r.Contents.Holders {
			result.Holders = append(result.Holders, r.label()+": "+holder)
		}
		for _, line := range r.Contents.Staying {
			if !slices.Contains(result.Staying, line) { // each replica's server reports its stream
				result.Staying = append(result.Staying, line)
			}
		}
		for _, note := range r.Contents.Notes {
			result.Notes = append(result.Notes, r.label()+": "+note)
		}
	}
	return result
}
