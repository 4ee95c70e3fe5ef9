package bundle

import (
	"encoding/base64"
	"errors"
	"fmt"
	"testing"
)

func withMap(sourceMap string) []byte {
	return []byte(FormatLine + mapPrefix + base64.StdEncoding.EncodeToString([]byte(sourceMap)) + "\n")
}

func TestOtherDataIsNotABundle(t *testing.T) {
	t.Parallel()
	for _, data := range [][]byte{
		nil, []byte("export default () => {}"), []byte(formatPrefix + "2\n"), []byte(FormatLine),
		[]byte(FormatLine + mapPrefix + "!"), withMap("{"), withMap(`{"sources": [], "mappings": "AAAA"}`),
		withMap(`{"sources": ["a"], "mappings": "AA"}`), withMap(`{"sources": ["a"], "mappings": "AAAg"}`),
	} {
		if _, err := Parse(data); !errors.Is(err, ErrNotBundle) {
			t.Errorf("%q: got %v", data, err)
		}
	}
}

func FuzzSourceMap(f *testing.F) {
	f.Add("AAAA,CACC;;gBAAgB,C", 1, 2)
	f.Fuzz(func(t *testing.T, mappings string, line, column int) {
		b, err := Parse(withMap(fmt.Sprintf(`{"sources": ["a.ts"], "mappings": %q}`, mappings)))
		if err != nil {
			return
		}
		if position, found := b.Source(line, column); found && position.File != "a.ts" {
			t.Errorf("got %s", position)
		}
	})
}
