package serverbackup

import (
	"archive/zip"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// Source is a store to back up.
type Source struct {
	storage.Reader
	Store  string
	Seal   transfer.Seal
	Shared bool
	// Unguarded is set if another server may write the store meanwhile. It is then left out if it changes.
	Unguarded bool
}

// Contents is what a server has.
type Contents struct {
	Options   *config.Options
	Catalogue *store.Catalogue // may be nil
	Sources   []Source
	// Metadata is the store that has the cluster's metadata alone, or nil. Only its deployments are taken.
	Metadata *Source
	// HasShared is set if the server has a shared store, even one that is not among the sources.
	HasShared bool

	leftOut []string
}

// LeaveOut notes something that the backup cannot have.
func (c *Contents) LeaveOut(format string, args ...any) {
	c.leftOut = append(c.leftOut, fmt.Sprintf(format, args...))
}

// IsCurrent reports whether a store has current data, and otherwise notes that it is left out.
func (c *Contents) IsCurrent(s *store.Store) bool {
	if s.Successor() != "" {
		c.LeaveOut("store %q: it holds only an old copy of store %q", s.Name(), s.Successor())
	}
	return s.Successor() == ""
}

// Size returns the bytes of the records in the sources.
func (c *Contents) Size(ctx context.Context) (size uint64, _ error) {
	for _, source := range c.Sources {
		err := storage.EachLog(ctx, source, func(l *storage.LogInfo) error {
			size += l.Bytes
			return nil
		})
		if err != nil {
			return 0, fmt.Errorf("store %q: %w", source.Store, err)
		}
	}
	return size, nil
}

// Write writes the backup. Call [Contents.ChooseCopies] first. progress gets that of each store, and may be nil.
func (c *Contents) Write(ctx context.Context, to io.Writer, progress func(transfer.Progress)) error {
	manifest := Manifest{ID: rand.Text(), Time: time.Now().UTC()}
	w := &writer{Contents: c, archive: zip.NewWriter(to), progress: progress, manifest: manifest}
	if err := w.writeEntry(formatEntry, []byte(formatLine)); err != nil {
		return err
	}
	// The accounts come before the stores, so that both are of about the same moment.
	if err := w.writeAccounts(); err != nil {
		return fmt.Errorf("the account resolver: %w", err)
	}
	for _, source := range c.Sources {
		if err := w.writeStore(ctx, source); err != nil {
			return fmt.Errorf("store %q: %w", source.Store, err)
		}
	}
	if err := w.writeDeployments(ctx); err != nil {
		return fmt.Errorf("the deployed transforms: %w", err)
	}
	if s := c.Options.Streaming; s != nil && s.FTGroup != "" {
		c.LeaveOut("NATS Streaming: its store belongs to a fault tolerance group")
	}
	w.manifest.LeftOut = c.leftOut
	if origin, found := storedir.ReadWorkdir(configured.StateDirectory(c.Options)); found {
		w.manifest.Origin = &origin
	}
	text, _ := json.Marshal(w.manifest) // strings and numbers always encode
	if err := w.writeEntry(manifestEntry, text); err != nil {
		return err
	}
	return w.archive.Close()
}

// writer is the state of one call of Write.
type writer struct {
	*Contents
	archive  *zip.Writer
	progress func(transfer.Progress)
	manifest Manifest
}

func (w *writer) create(name string) (io.Writer, error) {
	header := &zip.FileHeader{Name: name, Method: zip.Store}
	header.SetMode(0o600)
	return w.archive.CreateHeader(header)
}

func (w *writer) writeEntry(name string, content []byte) error {
	entry, err := w.create(name)
	if err == nil {
		_, err = entry.Write(content)
	}
	return err
}

func (w *writer) writeStore(ctx context.Context, source Source) error {
	if waiting := len(w.Catalogue.SetAside(source.Store)); waiting > 0 {
		w.LeaveOut("%d streams of store %q: their files were set aside; see `trellis doctor`", waiting, source.Store)
	}
	content, err := deletions.ForBackup(source, configured.StateDirectory(w.Options))
	if err != nil {
		return err
	}
	if !source.Unguarded {
		return w.writePart(ctx, source.Store, source.Seal, content)
	}
	before, err := fingerprint(ctx, source)
	if err != nil {
		return err
	}
	listed := w.manifest.Parts
	failure := w.writePart(ctx, source.Store, source.Seal, content)
	after, err := fingerprint(ctx, source)
	if err != nil || after == before {
		return cmp.Or(failure, err)
	}
	w.manifest.Parts = listed
	w.LeaveOut("store %q: it is shared, and another server is writing it; back up that server", source.Store)
	return nil
}

// fingerprint returns a text that changes with the contents of a store.
func fingerprint(ctx context.Context, from storage.Reader) (string, error) {
	sum := sha256.New()
	logsErr := storage.EachLog(ctx, from, func(l *storage.LogInfo) error {
		_, err := fmt.Fprintln(sum, l.ID, l.First, l.Last, l.Count)
		return err
	})
	documentsErr := storage.EachDocument(ctx, from, func(d *storage.Document) error {
		_, err := fmt.Fprintf(sum, "%q %q\n", d.Key, d.Value)
		return err
	})
	return string(sum.Sum(nil)), cmp.Or(logsErr, documentsErr)
}

func (w *writer) writeDeployments(ctx context.Context) error {
	if w.Metadata == nil {
		return nil
	}
	deployments := filter{Reader: w.Metadata, keepsLog: rollout.IsModuleLog, keepsDocument: rollout.IsRecordKey}
	records, err := deployments.Documents(ctx, nil, nil, 1)
	if err != nil || len(records) == 0 {
		return err
	}
	return w.writePart(ctx, "", w.Metadata.Seal, deployments)
}

func (w *writer) writePart(ctx context.Context, name string, seal transfer.Seal, content storage.Reader) error {
	part := Part{Store: name}
	entry, err := w.create(part.entry())
	if err != nil {
		return err
	}
	report, err := seal.Backup(ctx, content, entry, w.progress)
	if err != nil {
		return err
	}
	part.Records = report.Records
	w.manifest.Parts = append(w.manifest.Parts, part)
	return nil
}
