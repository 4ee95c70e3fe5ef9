package faulty

import "fmt"

// Operation is one call to the disk.
type Operation struct {
	Kind   Kind
	Name   string // of the file or directory
	To     string // Rename: the new name
	Offset int64  // Read, Write
	Size   int64  // Read, Write: bytes; Truncate: the size

	node, into int // the file, or the directories of Name and To
	data       []byte
	lost       bool // a Sync that failed
}

// Kind is the kind of an operation.
type Kind uint8

// The kinds. Those from Write on change the disk and are recorded.
const (
	Open Kind = iota // of an existing file
	List
	Read
	Write
	Truncate
	Sync
	Create // by Open
	Remove
	Rename
	MakeDir
	SyncDir
)

var kindNames = [...]string{
	"open", "list", "read", "write", "truncate", "sync", "create", "remove", "rename", "mkdir", "sync directory",
}

func (k Kind) String() string { return kindNames[k] }

func (op Operation) String() string {
	switch op.Kind {
	case Read, Write:
		return fmt.Sprintf("%v %s %d+%d", op.Kind, op.Name, op.Offset, op.Size)
	case Truncate:
		return fmt.Sprintf("%v %s %d", op.Kind, op.Name, op.Size)
	case Rename:
		return fmt.Sprintf("%v %s %s", op.Kind, op.Name, op.To)
	default:
		return fmt.Sprintf("%v %s", op.Kind, op.Name)
	}
}
