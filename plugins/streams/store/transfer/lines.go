package transfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/textfile"
)

// logLine is the first line of an exported log.
type logLine struct {
	Log   string `json:"log"`
	Label text   `json:"label,omitempty"`
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// recordLine is the line of one exported record.
type recordLine struct {
	Seq     uint64    `json:"seq"`
	Time    time.Time `json:"time"`
	Subject text      `json:"subject"`
	Header  []byte    `json:"header,omitempty"`
	Payload []byte    `json:"payload"`
}

// record converts the line to a record.
func (l *recordLine) record() (storage.Record, error) {
	ns := l.Time.UnixNano()
	if !time.Unix(0, ns).Equal(l.Time) {
		return storage.Record{}, fmt.Errorf("time %s is out of range", l.Time.Format(time.RFC3339Nano))
	}
	return storage.Record{Seq: l.Seq, Time: ns, Subject: []byte(l.Subject), Header: l.Header, Payload: l.Payload}, nil
}

// text is a byte string that is encoded as a JSON string if it is valid UTF-8, and as a rawText otherwise.
type text []byte

// rawText is the JSON form of a text that is not valid UTF-8.
type rawText struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (t text) MarshalJSON() ([]byte, error) {
	if !utf8.Valid(t) {
		return json.Marshal(rawText{t})
	}
	var out bytes.Buffer
	line := json.NewEncoder(&out)
	line.SetEscapeHTML(false)
	err := line.Encode(string(t))
	return out.Bytes(), err
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *text) UnmarshalJSON(from []byte) error {
	var plain string
	if len(from) > 0 && from[0] == '"' {
		err := json.Unmarshal(from, &plain)
		*t = text(plain)
		return err
	}
	var raw rawText
	err := json.Unmarshal(from, &raw)
	*t = raw.Base64
	return err
}

// ErrLines means that the input is not a valid export of a log.
var ErrLines = errors.New("not a JSON lines export")

// continued ends each line of an export but the last, so that a file that is cut after a line can be told from a log
// whose last records were removed. It is white space because release 0.11 refuses unknown fields.
const continued = " \n"

// lineWriter writes JSON values as lines. It ends a line only when it knows whether another follows.
type lineWriter struct {
	out       *bufio.Writer
	line      bytes.Buffer
	encoder   *json.Encoder // into line
	separator string        // precedes the next line
}

func newLineWriter(to io.Writer) *lineWriter {
	w := &lineWriter{out: bufio.NewWriterSize(to, 1<<16)}
	w.encoder = json.NewEncoder(&w.line)
	w.encoder.SetEscapeHTML(false)
	return w
}

func (w *lineWriter) write(value any) error {
	w.line.Reset()
	w.line.WriteString(w.separator)
	w.separator = continued
	if err := w.encoder.Encode(value); err != nil {
		return err
	}
	_, err := w.out.Write(bytes.TrimSuffix(w.line.Bytes(), []byte("\n")))
	return err
}

// finish ends the last line.
func (w *lineWriter) finish() error {
	if err := w.out.WriteByte('\n'); err != nil {
		return err
	}
	return w.out.Flush()
}

// Export writes a log as JSON lines. progress may be nil.
func Export(ctx context.Context, from storage.Reader, l *storage.LogInfo, to io.Writer, progress func(Progress)) error {
	lines := newLineWriter(to)
	if err := lines.write(logLine{l.ID.String(), text(l.Label), l.First, l.Last}); err != nil {
		return err
	}
	at := Progress{Log: title(l), Of: l.Count}
	err := storage.EachRecord(ctx, from, l.ID, storage.Range{First: l.First}, func(records []storage.Record) error {
		for i := range records {
			r := &records[i]
			line := recordLine{r.Seq, time.Unix(0, r.Time).UTC(), r.Subject, r.Header, r.Payload}
			if err := lines.write(line); err != nil {
				return err
			}
			at.Bytes += uint64(r.Size())
		}
		at.Records += uint64(len(records))
		if progress != nil {
			progress(at)
		}
		return nil
	})
	if err == nil {
		err = checkComplete(ctx, from, l, at.Records)
	}
	if err != nil {
		return err
	}
	return lines.finish()
}

// Import creates a log from JSON lines. It reads the input twice, and writes nothing if any line is invalid or the
// export is cut. The log must not exist. An interrupted import leaves the store marked as unfinished until it is
// repeated, or abandoned by an import of the first line alone.
func Import(ctx context.Context, from io.ReadSeeker, to Target, progress func(Progress)) (*Report, error) {
	report, digest := new(Report), newDigester()
	file, err := readLines(from, func(r *storage.Record) error {
		digest.record(r)
		report.Records++
		report.Bytes += uint64(r.Size())
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	head := &file.LogInfo
	head.Count = report.Records
	report.Logs = []LogReport{{ID: head.ID, Label: head.Label, Records: head.Count, Digest: digest.sum()}}
	r := &restore{loader: newLoader(to.Store, to.Opening)}
	if err := r.loader.checkAbsent(ctx, &report.Logs[0]); err != nil {
		return nil, err
	}
	if err := r.loader.checkWhole(ctx, file); err != nil {
		return nil, err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return report, r.loader.writeVerified(ctx, report.Logs, func() error {
		return importLines(ctx, from, head, r, progress)
	})
}

// checkWhole refuses an export that is cut, except for a first line that abandons an interrupted import.
func (l *loader) checkWhole(ctx context.Context, file *export) error {
	if !file.isCut {
		return nil
	}
	if file.Count == 0 {
		unfinished, err := l.document(ctx, store.UnfinishedKey(file.ID))
		if err != nil || unfinished != nil {
			return err
		}
	}
	return fmt.Errorf("%w: it is cut after line %d, and the log goes on to sequence %d; to import only this part, "+
		"remove the space at the end of line 1", ErrLines, file.Count+1, file.Last)
}

// importLines writes the log in already validated lines to a sink.
func importLines(ctx context.Context, from io.Reader, head *storage.LogInfo, to sink, progress func(Progress)) error {
	if err := to.begin(ctx, head); err != nil {
		return err
	}
	at, last := Progress{Log: title(head), Of: head.Count}, uint64(0)
	var group []storage.Record
	groupBytes := 0
	_, err := readLines(from, func(r *storage.Record) error {
		at.Records++
		at.Bytes += uint64(r.Size())
		last = r.Seq
		group = append(group, *r)
		groupBytes += r.Size()
		if len(group) < linesPerBatch && groupBytes < chunkTargetSize && at.Records < at.Of {
			return ctx.Err()
		}
		if progress != nil {
			progress(at)
		}
		records := group
		group = nil
		groupBytes = 0
		return to.records(head.ID, records)
	})
	if err != nil {
		return err
	}
	return to.end(head, last)
}

// linesPerBatch is how many records are written at a time, if they are small.
const linesPerBatch = 500

// export is what the lines of an export say about their log.
type export struct {
	storage.LogInfo
	// isCut is set if further lines are announced, but missing. It is never set for an export of release 0.11, or one
	// that a tool has reformatted: those announce nothing.
	isCut bool
}

// readLines parses and validates an exported log, and calls use for each record.
func readLines(from io.Reader, use func(*storage.Record) error) (*export, error) {
	text, err := textfile.NewReader(bufio.NewReaderSize(from, 1<<16))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLines, err)
	}
	buffered := bufio.NewReader(text)
	firstLine, err := buffered.ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: line 1: %w", ErrLines, err)
	}
	announcesLines := strings.HasSuffix(strings.TrimRight(firstLine, "\r\n"), "} ")
	decoder := json.NewDecoder(io.MultiReader(strings.NewReader(firstLine), buffered))
	decoder.DisallowUnknownFields()
	var first logLine
	if err := decoder.Decode(&first); err != nil {
		return nil, fmt.Errorf("%w: line 1: %w", ErrLines, err)
	}
	l := &storage.LogInfo{Label: string(first.Label), First: first.First, Last: first.Last}
	id, err := hex.DecodeString(first.Log)
	if err != nil || copy(l.ID[:], id) != len(id) || len(id) != len(l.ID) {
		return nil, fmt.Errorf("%w: line 1: %q is not a log ID", ErrLines, first.Log)
	}
	if first.First == 0 || first.First-1 > first.Last || first.Last > storage.MaxSequence {
		return nil, fmt.Errorf("%w: line 1: invalid sequence range %d to %d", ErrLines, first.First, first.Last)
	}
	last := first.First - 1
	for number := 2; ; number++ {
		var line recordLine
		switch err := decoder.Decode(&line); {
		case errors.Is(err, io.EOF):
			return &export{LogInfo: *l, isCut: announcesLines && last < l.Last && !endsWithLineBreak(decoder)}, nil
		case err != nil:
			return nil, fmt.Errorf("%w: line %d: %w", ErrLines, number, err)
		case line.Seq <= last || line.Seq > first.Last:
			return nil, fmt.Errorf("%w: line %d: sequence %d must be above %d and at most %d",
				ErrLines, number, line.Seq, last, first.Last)
		}
		last = line.Seq
		r, err := line.record()
		if err != nil {
			return nil, fmt.Errorf("%w: line %d: %w", ErrLines, number, err)
		}
		if err := use(&r); err != nil {
			return nil, err
		}
	}
}

// endsWithLineBreak reports whether a line break directly follows the last value. The decoder has reached the end.
func endsWithLineBreak(decoder *json.Decoder) bool {
	rest, _ := io.ReadAll(decoder.Buffered()) // it is in memory
	return len(rest) > 0 && (rest[0] == '\n' || rest[0] == '\r')
}
