package process

import (
	"io/fs"
	"os"
	"os/exec"

	"github.com/trellismq/trellis/sdk/artefact"
)

// programFile is the file of a program as it was loaded. It is immutable.
type programFile struct {
	artefact artefact.Artefact
	info     fs.FileInfo
	sum      artefact.Sum
}

// locate finds the program as a shell would, and sets the artefact's location to it.
func locate(a *artefact.Artefact) (*programFile, error) {
	path, err := exec.LookPath(a.Location)
	if err != nil {
		return nil, err
	}
	a.Location = path
	// Stat comes first, so that a change during the reading shows later.
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	sum, err := a.Digest()
	return &programFile{artefact: *a, info: info, sum: sum}, err
}

// currentSum returns the digest that the file has now. It fails if that is not the pinned one. To keep restarts quick,
// an unpinned file is read only if it looks changed.
func (f *programFile) currentSum() (artefact.Sum, error) {
	info, err := os.Stat(f.artefact.Location)
	if err != nil {
		return artefact.Sum{}, err
	}
	unchanged := os.SameFile(info, f.info) && info.Size() == f.info.Size() && info.ModTime().Equal(f.info.ModTime())
	if unchanged && f.artefact.Sum == (artefact.Sum{}) {
		return f.sum, nil
	}
	return f.artefact.Digest()
}
