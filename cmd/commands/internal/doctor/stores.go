package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

const startAdvice = "Start the server, which copies what other servers have, and run `trellis doctor` again."

// maxNamed is how many logs or damaged places a finding names.
const maxNamed = 10

// storeCheck examines one store of a stopped server.
type storeCheck struct {
	server *stoppedServer
	*store.Planned
	catalogue *store.Catalogue
}

// acceptable is the error of a driver that refuses to open a store until an operator accepts a loss.
type acceptable interface {
	error
	AcceptLoss(context.Context) error
}

func (k storeCheck) examine(ctx context.Context) (diagnosis.Condition, remedy) {
	capabilities := k.Driver.Describe().Capabilities
	switch {
	case capabilities&storage.Persistent == 0:
		return k.examineVolatile(ctx), nil
	case capabilities&storage.Local == 0 && configured.Replicated(k.server.options):
		return diagnosis.Wait("a running server", "was not checked, because that would take it from its owner",
			"Run `trellis doctor` against a running server."), nil
	}
	opened, err := k.OpenListed(storage.RequireExisting(ctx), slog.New(slog.DiscardHandler), k.catalogue, false)
	if err != nil {
		return k.unopened(err)
	}
	defer opened.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it was only read
	if err := opened.Finished(ctx); err != nil {
		return diagnosis.Of(err), nil
	}
	if k.Name == k.server.plan.Of(store.Replicated) {
		if err := k.server.checkName(ctx, opened); err != nil {
			return diagnosis.Of(err), nil
		}
	}
	isSuccessor := func(p store.Planned) bool { return p.Name == opened.Successor() }
	if opened.Successor() != "" && !slices.ContainsFunc(k.server.plan.Stores, isSuccessor) {
		on := fmt.Sprintf("store %q", opened.Successor())
		c := diagnosis.Wait(on, "holds only the old copy that a migration has left", "Configure "+on+".")
		c.Loss = "what has changed in " + on
		return c, k.repair
	}
	found, err := stopped.Examine(ctx, opened, func(transfer.Progress) {})
	switch awaited := k.catalogue.SetAside(k.Name); {
	case err != nil:
		return diagnosis.Unavailable(err, false), nil
	case len(awaited) > 0:
		return diagnosis.Wait("other copies",
			fmt.Sprintf("was set aside, and %d of its replicas are not replaced yet", len(awaited)),
			startAdvice+" "+k.putBackAdvice()), nil
	case found.Damaged():
		return k.damaged(found)
	}
	if err := k.server.noteStreams(ctx, opened); err != nil {
		return diagnosis.Unavailable(err, false), nil
	}
	_, opening := opened.Session()
	if opening.Unwritable != nil && !errors.Is(opening.Unwritable, readonly.ErrRequested) {
		return diagnosis.Wait("its disk or database", "cannot be written: "+opening.Unwritable.Error(),
			"Free space, or make it writable."), nil
	}
	return diagnosis.Of(nil), nil
}

func (k storeCheck) unopened(err error) (diagnosis.Condition, remedy) {
	if missing, found := errors.AsType[*store.MissingError](err); found {
		return k.missing(missing.Logs)
	}
	c := diagnosis.Wait("an operator", "cannot be opened: "+err.Error(), "")
	if refusal, found := errors.AsType[acceptable](err); found {
		c.Loss = "the objects that are not in this bucket"
		return c, refusal.AcceptLoss
	}
	damage, damaged := errors.AsType[*storage.DamageError](err)
	files := stopped.FilesOf(k.Planned)
	switch {
	case errors.Is(err, store.ErrSealed) || errors.Is(err, seal.ErrKey):
		c.Advice = "Configure its key."
	case !damaged || files.Dir == "":
		c.Advice = "Check its settings, and that its disk or database is reachable."
	case damage.Missing:
		c.Loss = "the writes in " + damage.Where
		return c, func(context.Context) error { return giveUpFile(damage.Where) }
	default:
		c.Advice = k.putBackAdvice() + " With a backup, give it up first, and then: " + k.command("restore", "BACKUP")
		c.Loss = "this server's copy of " + k.describe(k.catalogue.In(k.Name))
		return k.inCluster(c), k.replaceWithEmpty
	}
	return c, nil
}

func (k storeCheck) missing(logs []storage.LogID) (diagnosis.Condition, remedy) {
	if len(logs) == 0 {
		return diagnosis.Condition{State: diagnosis.Serving, Summary: "does not exist yet, and starts empty"}, nil
	}
	logs = k.withoutPlaceholders(logs)
	if len(logs) == 0 {
		return diagnosis.Wait("a running server", "lacks only placeholders, which hold no data", startAdvice), nil
	}
	c := diagnosis.Wait("its volume", "lacks "+k.describe(logs),
		"Mount its volume, or correct its settings. With a backup: "+k.command("restore", "BACKUP"))
	c.Loss = "this server's copy of " + k.describe(logs) + ", and anything damaged in the store"
	return k.inCluster(c), k.repair
}

// withoutPlaceholders drops those missing logs that only stood in for a stream that was set aside.
func (k storeCheck) withoutPlaceholders(missing []storage.LogID) []storage.LogID {
	back := make(map[storage.LogID]bool)
	for _, id := range k.catalogue.SetAside(k.Name) {
		back[id.MessageLog()] = true
	}
	for _, id := range missing {
		delete(back, id)
	}
	isPlaceholder := func(id storage.LogID) bool { return back[store.StreamOfLog(id).MessageLog()] }
	return slices.DeleteFunc(slices.Clone(missing), isPlaceholder)
}

func (k storeCheck) damaged(found *stopped.Findings) (diagnosis.Condition, remedy) {
	var parts []string
	labels := k.labels()
	for _, d := range found.Damage {
		switch {
		case d.Key != nil:
			parts = append(parts, fmt.Sprintf("the stream or consumer with the document %q", d.Key))
		case d.Range != storage.Range{}:
			parts = append(parts, fmt.Sprintf("%d to %d of %s", d.Range.First, d.Range.Last, labels.of(d.Log)))
		default:
			parts = append(parts, d.Where)
		}
	}
	for _, l := range found.Cuts {
		parts = append(parts, fmt.Sprintf("what followed %d in %s", l.Cut.After, labels.of(l.ID)))
	}
	c := diagnosis.Wait("a repair", "cannot read "+someOf(parts),
		"Bring missing files back. With a backup: "+k.command("repair", "BACKUP"))
	c.Loss = someOf(parts)
	return k.inCluster(c), k.repair
}

// inCluster puts the advice first that loses nothing. A stopped server cannot tell whether a good copy is online.
func (k storeCheck) inCluster(c diagnosis.Condition) diagnosis.Condition {
	if configured.Replicated(k.server.options) {
		c.Advice = startAdvice + " Go on only if it does not start. " + c.Advice
	}
	return c
}

func (k storeCheck) putBackAdvice() string {
	return "With an intact copy of its files: " + k.command("put-back", "DIRECTORY")
}

func (k storeCheck) command(name, from string) string {
	words := []string{"trellis", "store", name, "-c", k.server.file, "--store", k.Name, "--from", from}
	return "`" + diagnosis.CommandLine(words...) + "`."
}

func (k storeCheck) repair(ctx context.Context) error { return k.server.repair(ctx, k.Name) }

func (k storeCheck) replaceWithEmpty(ctx context.Context) error {
	if err := k.server.moveAway(stopped.FilesOf(k.Planned)); err != nil {
		return err
	}
	return k.repair(ctx)
}

// giveUpFile appends the word by which the file driver knows that the rest of a file will not come back.
func giveUpFile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	_, err = file.WriteString("accept\n")
	return errors.Join(err, file.Sync(), file.Close())
}

// logLabels are the labels in the catalogue.
type logLabels map[storage.LogID]string

func (k storeCheck) labels() logLabels {
	labels := make(logLabels)
	k.catalogue.Each(func(id storage.LogID, _, label string) { labels[id] = label })
	return labels
}

func (l logLabels) of(id storage.LogID) string {
	if l[id] == "" {
		return "log " + id.String()
	}
	return strings.TrimSuffix(strings.TrimPrefix(l[id], "js "), " messages")
}

// describe names the streams that some logs belong to.
func (k storeCheck) describe(logs []storage.LogID) string {
	if len(logs) == 0 {
		return "all that is in the store"
	}
	labels := k.labels()
	var names []string
	for _, id := range logs {
		if messages := store.StreamOfLog(id).MessageLog(); labels[messages] != "" {
			id = messages
		}
		names = append(names, labels.of(id))
	}
	return someOf(slices.Compact(slices.Sorted(slices.Values(names))))
}

func someOf(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}

// examineVolatile finds a volatile store that has taken the name of a persistent one, which fails the start.
func (k storeCheck) examineVolatile(ctx context.Context) diagnosis.Condition {
	if len(k.catalogue.In(k.Name)) == 0 {
		return diagnosis.Of(nil)
	}
	opened, err := k.OpenListed(ctx, slog.New(slog.DiscardHandler), k.catalogue, false)
	if missing, found := errors.AsType[*store.MissingError](err); found {
		return diagnosis.Wait("its former driver", "is volatile now, and lacks "+k.describe(missing.Logs),
			"Put its old settings back, and give the volatile store another name.")
	}
	if err == nil {
		_, err = opened.Close(context.WithoutCancel(ctx))
	}
	return diagnosis.Of(err)
}
