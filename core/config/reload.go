package config

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

var reloadRows = []option.Binding[*Options]{
	option.Into(option.TextOrList("reload_on_change").
		Refused("ReloadOnChange").
		Doc("Files and folders to watch; a change in them reloads the configuration."),
		func(o *Options) *[]string { return &o.ReloadOnChange }),
}

// Owner owns sections of the options: it applies them while the server runs.
type Owner interface {
	// Prepare gets ready to go from old to new: it opens, checks and builds what
	// can fail, and has no effect that anyone could see. It returns nil when
	// nothing of the owner's changed. Prepare must return when ctx ends.
	Prepare(ctx context.Context, old, new *Options) (Change, error)
}

// Change is a prepared step of a reload. Exactly one of its methods is called,
// once.
type Change interface {
	// Commit makes the change take effect. It cannot fail.
	Commit()
	// Abort gives back what Prepare took.
	Abort()
}

// Reload takes all owners from old to new options, or none of them: every owner
// prepares; if one fails, what was prepared is aborted, last first, and its
// error is returned; else all commit in the order of owners. A difference that no
// reload can apply is refused before anyone prepares. Reloads must not run at the
// same time.
func Reload(ctx context.Context, owners []Owner, old, new *Options) error {
	if err := Refused(old, new); err != nil {
		return err
	}
	var changes []Change
	abort := func() {
		for _, change := range slices.Backward(changes) {
			change.Abort()
		}
	}
	for _, owner := range owners {
		change, err := owner.Prepare(ctx, old, new)
		if err == nil {
			err = context.Cause(ctx)
		}
		if change != nil {
			changes = append(changes, change)
		}
		if err != nil {
			abort()
			return err
		}
	}
	for _, change := range changes {
		change.Commit()
	}
	return nil
}

// Diff returns the options that differ, in the order of the option table.
func Diff(old, new *Options) []option.Difference {
	remoteDiffs, sameRemotes := diffRemoteGateways(old.Gateway, new.Gateway)
	if !sameRemotes || len(remoteDiffs) == 0 {
		return root().Diff(old, new)
	}
	rest, gateway := *new, *new.Gateway // the schema would compare the list as a whole
	gateway.Remotes = old.Gateway.Remotes
	rest.Gateway = &gateway
	return append(root().Diff(old, &rest), remoteDiffs...)
}

// RefusedError names an option that cannot change while the server runs.
type RefusedError struct{ Difference option.Difference }

// Error returns the text that users of nats-server know; secrets are blanked.
func (e *RefusedError) Error() string { return e.Difference.Refusal() }

// Refused returns a *RefusedError for the first difference that a reload cannot
// apply, another error if a restriction has gone together with its included file, or nil.
func Refused(old, new *Options) error {
	for _, d := range Diff(old, new) {
		if d.Refusal() != "" && !excused(d, old, new) {
			return &RefusedError{Difference: d}
		}
	}
	return refuseLostIncludes(old, new)
}

// excused reports whether a difference that is refused in general can be applied
// after all: what JetStream is like while it is off, a stand-in user that leaves together with the option or
// that the server has generated, and naming the system account by its default name.
func excused(d option.Difference, old, new *Options) bool {
	if strings.HasPrefix(d.Path, "jetstream.") || d.Path == "store_dir" {
		return !old.hasJetStream() || !new.hasJetStream()
	}
	switch d.Path {
	case "no_auth_user":
		isGenerated := new.Pos("no_auth_user").IsZero() // by the server, for a file whose only users are the system's
		if new.System.NoAuthUser != "" && !isGenerated {
			return false
		}
		for _, u := range new.AccountUsers() {
			if u.Key() == old.System.NoAuthUser {
				return false
			}
		}
		return true
	case "websocket.tls", "mqtt.tls", "console.tls", "gateway.tls":
		// If the block is on both sides, only the content of its files differs.
		return d.Old.(*TLS) != nil && d.New.(*TLS) != nil
	case "system_account":
		return cmp.Or(old.System.Account, SystemAccount) == cmp.Or(new.System.Account, SystemAccount)
	}
	return false
}

// ReloadLines returns the log lines that tell of the differences, each once. That
// users and accounts were looked at again is told whether they differ or not.
func ReloadLines(diffs []option.Difference) []string {
	lines := []string{"Reloaded: authorization users", "Reloaded: accounts"}
	for _, d := range diffs {
		for _, line := range d.Lines() {
			if !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// inSeconds makes the log line of a duration that files give in seconds.
func inSeconds(line string) func(time.Duration) string {
	return func(d time.Duration) string {
		if d == 0 {
			return line + " = default"
		}
		return fmt.Sprintf("%s = %v", line, d.Seconds())
	}
}
