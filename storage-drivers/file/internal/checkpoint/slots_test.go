package checkpoint

import (
	"errors"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func checkpoint(serial uint64, content string) *Checkpoint {
	return &Checkpoint{Store: [16]byte{7}, Serial: serial, Content: []byte(content)}
}

func TestWriteAndRead(t *testing.T) {
	d := faulty.New()
	s := In(d)
	if _, _, err := s.Read(); !errors.Is(err, ErrNone) {
		t.Fatalf("an empty directory: %v", err)
	}
	for serial, content := range []string{"a long first content", "short", ""} {
		want := checkpoint(uint64(serial), content)
		if err := s.Write(want); err != nil {
			t.Fatal(err)
		}
		got, wrong, err := In(d).Read()
		if err != nil || wrong != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, %v, %v; want %+v", got, wrong, err, want)
		}
	}
}

// Whatever byte of one of the files is changed, and wherever it is cut, the other one is used.
func TestOneIsEnough(t *testing.T) {
	whole := faulty.New()
	want := checkpoint(3, "content")
	if err := In(whole).Write(want); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		for at := range whole.Files()[name] {
			for what, damage := range map[string]func(d *faulty.Disk) error{
				"changed": func(d *faulty.Disk) error { return d.Flip(name, at, 0x10) },
				"cut":     func(d *faulty.Disk) error { return d.Cut(name, at) },
			} {
				d := whole.Crash(faulty.LoseNothing())
				if err := damage(d); err != nil {
					t.Fatal(err)
				}
				got, wrong, err := In(d).Read()
				if err != nil || len(wrong) != 1 || !reflect.DeepEqual(got, want) {
					t.Errorf("%s %s at %d: %+v, %v, %v", name, what, at, got, wrong, err)
				}
			}
		}
	}
	d := whole.Crash(faulty.LoseNothing())
	for _, name := range names {
		if err := d.Flip(name, headSize, 1); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := In(d).Read(); !errors.Is(err, ErrDamaged) {
		t.Errorf("both damaged: %v", err)
	}
}

// Whatever a file holds, it is refused, or its content is what a checksum was made of.
func FuzzParse(f *testing.F) {
	c := checkpoint(9, "content")
	f.Add(append(c.head(), c.Content...))
	f.Add(c.head()[:headSize-1])
	f.Fuzz(func(t *testing.T, b []byte) {
		d := faulty.New()
		file, err := d.Open(names[0], disk.Create)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt(b, 0); err != nil {
			t.Fatal(err)
		}
		got, err := parse(file)
		if err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		if again := append(got.head(), got.Content...); string(again) != string(b[:len(again)]) {
			t.Fatalf("%q was read as %q", b, again)
		}
	})
}
