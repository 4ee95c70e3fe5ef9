//go:build integration

package main

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestNotes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.diary")
	if err := run(context.Background(), new(bytes.Buffer), path, nil); !errors.Is(err, storage.ErrNoLog) {
		t.Errorf("without a note: %v", err)
	}
	for _, round := range []struct {
		notes []string
		want  string
	}{
		{[]string{"first thought", "second thought"}, "1: first thought\n2: second thought\n"},
		{[]string{"third"}, "1: first thought\n2: second thought\n3: third\n"},
		{nil, "1: first thought\n2: second thought\n3: third\n"},
	} {
		var out bytes.Buffer
		if err := run(context.Background(), &out, path, round.notes); err != nil {
			t.Fatal(err)
		}
		if out.String() != round.want {
			t.Errorf("after %q: %q, want %q", round.notes, out.String(), round.want)
		}
	}
}
