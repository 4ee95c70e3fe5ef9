package transfer

import (
	"context"
	"fmt"
	"io"

	"github.com/trellismq/trellis/sdk/storage"
)

// Selection selects logs. A nil Selection selects all.
type Selection func(*storage.LogInfo) bool

func (s Selection) has(l *storage.LogInfo) bool { return s == nil || s(l) }

// Backup writes the selected logs in the format that [Restore] reads. If selected is nil, it also writes the documents.
// It writes clear text, unlike [Seal.Backup]. progress may be nil.
func Backup(
	ctx context.Context, from storage.Reader, selected Selection, to io.Writer, progress func(Progress),
) (*Report, error) {
	b := &backup{from: from, out: chunkWriter{to: to}, onProgress: progress}
	if b.onProgress == nil {
		b.onProgress = func(Progress) {}
	}
	var logs []storage.LogInfo
	err := storage.EachLog(ctx, from, func(l *storage.LogInfo) error {
		if selected.has(l) {
			logs = append(logs, *l)
			b.progress.Of += l.Count
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(to, magic); err != nil {
		return nil, err
	}
	for i := range logs {
		if err := b.log(ctx, &logs[i]); err != nil {
			return nil, fmt.Errorf("log %s: %w", title(&logs[i]), err)
		}
	}
	if selected == nil {
		if err := b.documents(ctx); err != nil {
			return nil, fmt.Errorf("documents: %w", err)
		}
	}
	return &b.report, b.end()
}

// backup is the state of one call of Backup.
type backup struct {
	from       storage.Reader
	out        chunkWriter
	onProgress func(Progress)
	progress   Progress
	report     Report
}

// log writes one log, up to the record that was its last when the backup began.
func (b *backup) log(ctx context.Context, l *storage.LogInfo) error {
	b.progress.Log = title(l)
	b.out.content = append(b.out.content, l.ID[:]...)
	b.out.bytes([]byte(l.Label))
	b.out.number(l.First)
	b.out.number(l.Last)
	if err := b.out.flush(beginLog); err != nil {
		return err
	}
	digest, written := newDigester(), uint64(0)
	if l.Count > 0 {
		all := storage.Range{First: l.First, Last: l.Last}
		err := storage.EachRecord(ctx, b.from, l.ID, all, func(records []storage.Record) error {
			for i := range records {
				digest.record(&records[i])
				b.out.record(&records[i])
				b.progress.Bytes += uint64(records[i].Size())
				if len(b.out.content) >= chunkTargetSize {
					if err := b.out.flush(recordsChunk); err != nil {
						return err
					}
				}
			}
			written += uint64(len(records))
			b.progress.Records += uint64(len(records))
			b.onProgress(b.progress)
			return nil
		})
		if err == nil {
			err = checkComplete(ctx, b.from, l, written)
		}
		if err != nil {
			return err
		}
		if err := b.out.flush(recordsChunk); err != nil {
			return err
		}
	}
	sum := digest.sum()
	b.report.Logs = append(b.report.Logs, LogReport{ID: l.ID, Label: l.Label, Records: written, Digest: sum})
	b.report.Records += written
	b.report.Bytes = b.progress.Bytes
	b.out.bytes(sum[:])
	return b.out.flush(endLog)
}

// checkComplete fails if a log has yielded fewer records than it counts, unless it has changed meanwhile.
func checkComplete(ctx context.Context, from storage.Reader, l *storage.LogInfo, read uint64) error {
	if read >= l.Count {
		return nil
	}
	now, err := find(ctx, from, l.ID)
	if err != nil || now == nil || now.Count != l.Count || now.Last != l.Last {
		return err
	}
	return fmt.Errorf("the store has returned only %d of its %d records", read, l.Count)
}

func (b *backup) documents(ctx context.Context) error {
	b.progress.Log = ""
	digest := newDigester()
	err := storage.EachDocument(ctx, b.from, func(d *storage.Document) error {
		digest.document(d)
		b.report.Documents++
		b.out.bytes(d.Key)
		b.out.bytes(d.Value)
		b.out.number(d.Revision)
		if len(b.out.content) < chunkTargetSize {
			return nil
		}
		return b.out.flush(documentsChunk)
	})
	b.report.Digest = digest.sum()
	if err != nil || len(b.out.content) == 0 {
		return err
	}
	return b.out.flush(documentsChunk)
}

// end writes the final chunk, with the totals.
func (b *backup) end() error {
	b.out.bytes(b.report.Digest[:])
	b.out.number(uint64(len(b.report.Logs)))
	b.out.number(b.report.Records)
	b.out.number(b.report.Documents)
	return b.out.flush(endBackup)
}
