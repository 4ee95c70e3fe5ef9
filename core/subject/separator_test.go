package subject

import (
	"bytes"
	"testing"
)

func TestSeparatorsAreFoundAtEveryPosition(t *testing.T) {
	t.Parallel()
	for c := range 256 {
		want := bytes.ContainsAny([]byte{byte(c)}, " \t\r\n")
		for _, filler := range []byte{'a', '!', 0x01, 0xa0} {
			for at := range 19 {
				name := bytes.Repeat([]byte{filler}, 19)
				name[at] = byte(c)
				if HasSeparator(name) != want || want && ValidPublish(name) {
					t.Fatalf("%q: HasSeparator %v, ValidPublish %v", name, HasSeparator(name), ValidPublish(name))
				}
			}
		}
	}
}
