package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// moveRecordName is the file in the store directory that exists while a move is unfinished.
const moveRecordName = "trellis.migration"

// moveRecord is the progress of a move.
type moveRecord struct {
	From  string    `json:"from"`
	To    string    `json:"to"`
	Phase movePhase `json:"phase"`
}

type movePhase string

const (
	copying  movePhase = "copying"  // the source is authoritative, and the target may hold a part of it
	copied   movePhase = "copied"   // the copy is complete and verified; the catalogue may name either store
	switched movePhase = "switched" // the catalogue names the target, and the source may be partly deleted
)

// readMoveRecord returns nil if no move is unfinished.
func readMoveRecord(dir string) (*moveRecord, error) {
	if dir == "" {
		return nil, nil
	}
	path := filepath.Join(dir, moveRecordName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := new(moveRecord)
	if json.Unmarshal(text, r) != nil || r.From == r.To || r.From != Implicit && r.To != Implicit ||
		r.Phase != copying && r.Phase != copied && r.Phase != switched {
		return nil, fmt.Errorf("%s, the record of an interrupted `trellis store migrate`, is damaged", path)
	}
	return r, nil
}

// advance durably records a phase.
func (r *moveRecord) advance(dir string, phase movePhase) error {
	r.Phase = phase
	text, _ := json.Marshal(r) // strings always encode
	return fsync.WriteFile(filepath.Join(dir, moveRecordName), append(text, '\n'), 0o640)
}

func removeMoveRecord(dir string) error {
	if err := os.Remove(filepath.Join(dir, moveRecordName)); err != nil {
		return err
	}
	return fsync.Dir(dir)
}

// Settled fails while a move is unfinished. Stores must then be neither copied nor changed by other commands.
func (p *Plan) Settled() error {
	r, err := readMoveRecord(p.dir)
	if r != nil {
		return fmt.Errorf("a migration was interrupted: start the server, or run `%s`", p.migrateCommand(r.From, r.To))
	}
	return err
}
