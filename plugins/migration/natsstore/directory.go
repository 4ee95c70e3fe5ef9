package natsstore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Names of files and folders.
const (
	streamsDir    = "streams"
	messagesDir   = "msgs"
	purgedDir     = "__new_msgs__" // replaces messagesDir at the end of a purge
	consumersDir  = "obs"
	batchesDir    = "batches"
	raftDir       = "_js_"
	configFile    = "meta.inf"
	configSumFile = "meta.sum"
	configKeyFile = "meta.key"
	indexFile     = "index.db"
	sourcesFile   = "sources.db"
	stateFile     = "o.dat"
)

// Location is the folder of one stream.
type Location struct {
	Account, Name string
	Dir           string
}

// Listing is what a JetStream directory holds.
type Listing struct {
	Streams []Location // sorted by account and name
	// Servers is the size of the JetStream cluster that the server belonged to: 0 for a single server, and 1 if the
	// size is unknown.
	Servers int

	metaDir string // the folder of the meta group, if Servers is not 0
}

// List finds the streams in a JetStream directory. A directory that does not exist has none. An account with a slash
// in its name has nested folders, so it is found only if it is among the known ones.
func List(root string, knownAccounts []string) (Listing, error) {
	var l Listing
	accounts, err := folders(root)
	if err != nil {
		return l, err
	}
	for _, account := range knownAccounts {
		if strings.Contains(account, "/") && fs.ValidPath(account) {
			accounts = append(accounts, account)
		}
	}
	slices.Sort(accounts)
	for _, account := range slices.Compact(accounts) {
		dir := filepath.Join(root, account, streamsDir)
		streams, err := folders(dir)
		if err != nil && account != "lost+found" {
			return l, err
		}
		for _, name := range streams {
			if !strings.HasPrefix(name, ".") { // a deleted stream that was not removed yet
				l.Streams = append(l.Streams, Location{account, name, filepath.Join(dir, name)})
			}
		}
		metaDir := filepath.Join(root, account, raftDir, metaGroup)
		if size := clusterSize(metaDir); size > 0 && (l.Servers == 0 || changedLater(metaDir, l.metaDir)) {
			l.Servers, l.metaDir = size, metaDir
		}
	}
	return l, nil
}

// changedLater compares two folders of the meta group. A server has several if its system account has changed.
func changedLater(dir, other string) bool {
	a, errA := os.Stat(filepath.Join(dir, messagesDir))
	b, errB := os.Stat(filepath.Join(other, messagesDir))
	return errA == nil && (errB != nil || a.ModTime().After(b.ModTime()))
}

// clusterSize reads the number of servers from the folder of the meta group.
func clusterSize(dir string) int {
	if _, err := os.Stat(dir); err != nil {
		return 0
	}
	peers, _, err := readOptional(filepath.Join(dir, "peers.idx"), maxPeersSize)
	if err != nil || len(peers) < 4 {
		return 1
	}
	return int(max(1, min(binary.LittleEndian.Uint32(peers), 1<<16)))
}

// folders returns the sorted names of the folders in dir, including links to folders.
func folders(dir string) (names []string, err error) {
	entries, err := readDir(dir)
	for _, entry := range entries {
		isDir := entry.IsDir()
		if entry.Type()&fs.ModeSymlink != 0 {
			target, err := os.Stat(filepath.Join(dir, entry.Name()))
			if err != nil {
				return nil, err // it may lead to streams on a volume that is not mounted
			}
			isDir = target.IsDir()
		}
		if isDir {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// readDir is os.ReadDir, with no entries for a folder that does not exist.
func readDir(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	return entries, err
}

// fingerprintTail is how many bytes at the end of a block or an index stand for the file. Both end with a checksum.
const fingerprintTail = 64

// Fingerprint returns a text that changes when nats-server writes to the stream or its consumers, and the size of the
// stream's files. It needs no key, reads little, and is the same for a copy of the folder.
func (l Location) Fingerprint() (fingerprint string, size int64, err error) {
	sum := sha256.New()
	var walk func(name string) error
	walk = func(name string) error {
		path := filepath.Join(l.Dir, name)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			size += info.Size()
			fmt.Fprintf(sum, "%q %d ", filepath.ToSlash(name), info.Size())
			return hashFile(sum, path, info)
		}
		entries, err := os.ReadDir(path)
		for _, entry := range entries {
			// A file may vanish, since a configuration test also runs beside nats-server.
			if err := walk(filepath.Join(name, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return err
	}
	if err := walk(""); err != nil {
		return "", 0, err
	}
	return hex.EncodeToString(sum.Sum(nil)[:16]), size, nil
}

func hashFile(sum io.Writer, path string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var from int64
	if filepath.Ext(path) == ".blk" || info.Name() == indexFile {
		from = max(0, info.Size()-fingerprintTail)
	}
	_, err = io.Copy(sum, io.NewSectionReader(f, from, info.Size()-from))
	return err
}
