package diary

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	"github.com/trellismq/trellis/sdk/storage"
)

// entry is the content of a line: the start of an epoch, or a batch.
type entry struct {
	Epoch uint64         `json:",omitempty"`
	Batch *storage.Batch `json:",omitempty"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendLine appends an entry to lines: eight digits of checksum, a space, and JSON.
func appendLine(lines []byte, e entry) ([]byte, error) {
	text, err := json.Marshal(e)
	if err != nil {
		return lines, err
	}
	return fmt.Appendf(lines, "%08x %s\n", crc32.Checksum(text, castagnoli), text), nil
}

var errSum = errors.New("its checksum is wrong")

func parseLine(line []byte) (entry, error) {
	var e entry
	sum, text, _ := bytes.Cut(line, []byte{' '})
	if string(sum) != fmt.Sprintf("%08x", crc32.Checksum(text, castagnoli)) {
		return e, errSum
	}
	return e, json.Unmarshal(text, &e)
}

func place(path string, offset int64) string { return fmt.Sprintf("%s, offset %d", path, offset) }

// replay reads a diary and returns the end of its last complete line. Anything after that is a torn write. A complete
// line with a wrong checksum is damage.
func replay(path string) (*contents, int64, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, err
	}
	c, end := newContents(), int64(0)
	for rest := text; ; {
		line, after, whole := bytes.Cut(rest, []byte{'\n'})
		if !whole {
			return c, end, nil
		}
		e, err := parseLine(line)
		if err != nil && len(after) == 0 {
			return c, end, nil
		}
		if err == nil && e.Batch != nil {
			c, err = c.apply(e.Batch)
		}
		if err != nil {
			return nil, 0, &storage.DamageError{
				Where: place(path, end), Bytes: uint64(len(line)), Why: err.Error(), Acknowledged: true,
			}
		}
		c.epoch = max(c.epoch, e.Epoch)
		end, rest = end+int64(len(line)+1), after
	}
}
