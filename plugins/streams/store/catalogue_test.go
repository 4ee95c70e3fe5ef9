package store

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func openCatalogue(t *testing.T, dir string) (*Catalogue, error) {
	t.Helper()
	c, err := OpenCatalogue(dir)
	if c == nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, err
}

// says tells where the logs 1 to 3 lie.
func says(c *Catalogue) string {
	var text []byte
	for id := byte(1); id <= 3; id++ {
		where, _ := c.Where(storage.LogID{id})
		text = append(text, where+";"...)
	}
	return string(text)
}

func TestCatalogue(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "made", "if missing")
	c, err := openCatalogue(t, dir)
	for _, err := range []error{
		err, c.Place(storage.LogID{1}, "main", ""), c.Place(storage.LogID{2}, "a store", "a\t\"label\"\n"), c.Place(storage.LogID{3}, "main", "l"),
		c.Forget(storage.LogID{1}), c.Forget(storage.LogID{1}), c.Place(storage.LogID{3}, "other", "m"), c.Place(storage.LogID{3}, "other", ""),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := OpenCatalogue(dir); !errors.Is(err, ErrInUse) {
		t.Errorf("opened while it is open: %v", err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := openCatalogue(t, dir)
	if err != nil || says(again) != ";a store;other;" || len(again.In("other")) != 1 {
		t.Errorf("opened again it says %q: %v", says(again), err)
	}
	var labels []string
	again.Each(func(_ storage.LogID, _, label string) { labels = append(labels, label) })
	if !slices.Equal(labels, []string{"a\t\"label\"\n", "m"}) {
		t.Errorf("the labels are %q", labels)
	}
}

// A write that never ended is no damage; anything else that was changed is.
func TestCatalogueDamage(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, catalogueName)
	c, err := openCatalogue(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	for id := byte(1); id <= 3; id++ {
		if err := c.Place(storage.LogID{id}, "main", "l"); err != nil {
			t.Fatal(err)
		}
	}
	whole, err := os.ReadFile(path)
	if err = errors.Join(err, c.Close()); err != nil {
		t.Fatal(err)
	}
	reread := func(text []byte) (string, error) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := openCatalogue(t, dir)
		return says(c), errors.Join(err, c.Close())
	}
	lines := bytes.SplitAfter(whole, []byte("\n"))
	for cut := range len(lines[2]) - 1 {
		if got, err := reread(whole[:len(whole)-len(lines[2])+cut]); err != nil || got != "main;main;;" {
			t.Errorf("cut %d bytes into the last line it says %q: %v", cut, got, err)
		}
	}
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		if got, err := reread(flipped); !errors.Is(err, ErrCatalogue) && got != "main;main;;" {
			t.Errorf("with byte %d changed it says %q: %v", i, got, err)
		}
	}
}

func FuzzCatalogue(f *testing.F) {
	f.Add([]byte(formatLine('+', storage.LogID{1}, catalogueEntry{store: "main", label: "l"}) + formatLine('-', storage.LogID{1}, catalogueEntry{store: "main"})))
	f.Add([]byte("00000000 +"))
	f.Fuzz(func(t *testing.T, text []byte) {
		c := &Catalogue{byLog: make(map[storage.LogID]catalogueEntry), counts: make(map[string]int)}
		if c.parse(text) == nil && len(text) > 0 && len(c.byLog) > bytes.Count(text, []byte("\n"))+1 {
			t.Errorf("%d logs out of %q", len(c.byLog), text)
		}
	})
}

func TestCatalogueDoesNotGrowWithDeletedLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, _ := openCatalogue(t, dir)
	if err := c.Place(storage.LogID{1}, "main", "kept"); err != nil {
		t.Fatal(err)
	}
	for range rewriteThreshold {
		if err := errors.Join(c.Place(storage.LogID{2}, "main", "deleted"), c.Forget(storage.LogID{2})); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(c.Place(storage.LogID{3}, "other", ""), c.Close()); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, catalogueName)); err != nil || info.Size() > 200 {
		t.Errorf("the file is %v, %v", info, err)
	}
	if c, err := openCatalogue(t, dir); err != nil || says(c) != "main;;other;" {
		t.Errorf("it says %q, %v", says(c), err)
	}
}

func TestCatalogueThatCannotBeRewrittenIsContinued(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, catalogueName)
	text := formatLine('+', storage.LogID{1}, catalogueEntry{store: "main"}) + "0123 torn"
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Mkdir(path+".new", 0o700)); err != nil {
		t.Fatal(err)
	}
	c, err := openCatalogue(t, dir)
	if err := errors.Join(err, c.Place(storage.LogID{2}, "other", ""), c.Close()); err != nil {
		t.Fatal(err)
	}
	c, err = openCatalogue(t, dir)
	if err != nil || says(c) != "main;other;;" {
		t.Errorf("the catalogue says %q (%v)", says(c), err)
	}
}

func TestCatalogueKeepsNoFormerLabelOfALogThatHasMoved(t *testing.T) {
	t.Parallel()
	for _, others := range []int{0, 2 * rewriteThreshold} {
		dir := t.TempDir()
		c, err := openCatalogue(t, dir)
		for i := range others {
			_, writeErr := c.writeEntry(storage.LogID{9, byte(i), byte(i >> 8)}, "main", "")
			err = errors.Join(err, writeErr)
		}
		err = errors.Join(err, c.Place(storage.LogID{1}, "main", "SALARIES"), c.Place(storage.LogID{2}, "main", "gone"),
			c.Forget(storage.LogID{2}), c.Place(storage.LogID{1}, "sealed", "hash"))
		if others > 0 { // a large catalogue waits for more such logs
			err = errors.Join(err, c.Close())
		}
		text, readErr := os.ReadFile(filepath.Join(dir, catalogueName))
		if err := errors.Join(err, readErr, c.Close()); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(text, []byte("SALARIES")) {
			t.Errorf("beside %d other logs, the file has the former label", others)
		}
		again, err := openCatalogue(t, dir)
		if err != nil || says(again) != "sealed;;;" || !again.former[storage.LogID{2}] {
			t.Errorf("opened again it says %q, and has forgotten %v: %v", says(again), again.former, err)
		}
	}
}
