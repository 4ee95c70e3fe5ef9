package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// A daemon's default socket is named PID-GIVEN-RESOLVED-RANDOM.sock. GIVEN and RESOLVED are hashes of the absolute path
// of its configuration file, with and without resolving the links in the file's folder. Either may be what a command
// sees: it may take another way to the folder, or a deployment may have changed a link since the start.
const (
	pidPart = iota
	givenPart
	resolvedPart
	randomPart
	nameParts
)

// staleAge is the age from which a socket that refuses connections is deleted. A new one may be about to listen.
const staleAge = time.Minute

// ListenDefault calls listen with a new path in each private folder, until it succeeds. file is the daemon's
// configuration file, and may be empty.
func ListenDefault(file string, listen func(path string) error) error {
	return listenIn(serverFolders(), file, listen)
}

func listenIn(folders []string, file string, listen func(path string) error) error {
	given, resolved := fileHashes(file)
	name := fmt.Sprintf("%d-%s-%s-%.4s.sock", os.Getpid(), given, resolved, rand.Text())
	var failures []string
	for _, folder := range folders {
		err := os.Mkdir(folder, 0o700)
		if err == nil || errors.Is(err, fs.ErrExist) {
			err = checkPrivate(folder, os.Geteuid())
		}
		if err == nil {
			removeStale(folder)
			err = listen(filepath.Join(folder, name))
		}
		if err == nil {
			return nil
		}
		failures = append(failures, err.Error())
	}
	return fmt.Errorf("no private folder takes it: %s", strings.Join(failures, "; "))
}

func fileHashes(file string) (given, resolved string) {
	if file == "" {
		return "0", "0"
	}
	hash := func(path string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(path))) }
	if absolute, err := abspath.Of(file); err == nil {
		file = absolute
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(file))
	if err != nil {
		return hash(file), hash(file)
	}
	return hash(file), hash(filepath.Join(dir, filepath.Base(file)))
}

// removeStale deletes the sockets of daemons that were killed. No name is used twice, so none can come to life again.
func removeStale(folder string) {
	for _, path := range socketsIn(folder, func([]string) bool { return true }) {
		info, err := os.Lstat(path)
		if err != nil || time.Since(info.ModTime()) < staleAge {
			continue
		}
		conn, err := net.Dial("unix", path)
		if err == nil {
			_ = conn.Close() // nothing was sent
		} else if errors.Is(err, errRefused) {
			_ = os.Remove(path) // another daemon may have been faster
		}
	}
}

// socketsIn returns the default sockets in a folder whose names match.
func socketsIn(folder string, matches func(parts []string) bool) (paths []string) {
	entries, _ := os.ReadDir(folder) // it may be gone
	for _, entry := range entries {
		name, isSocket := strings.CutSuffix(entry.Name(), ".sock")
		if parts := strings.Split(name, "-"); isSocket && len(parts) == nameParts && matches(parts) {
			paths = append(paths, filepath.Join(folder, entry.Name()))
		}
	}
	return paths
}

// FindByFile returns the default sockets of the daemons that run with a configuration file. It does not read the file.
func FindByFile(ctx context.Context, file string) []string {
	given, resolved := fileHashes(file)
	return listening(ctx, clientFolders(file), func(parts []string) bool {
		return parts[givenPart] == given || parts[resolvedPart] == resolved
	})
}

// FindByProcess returns the default socket of a process, or "".
func FindByProcess(ctx context.Context, pid int) string {
	found := listening(ctx, clientFolders(""), func(parts []string) bool { return parts[pidPart] == strconv.Itoa(pid) })
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// RunningOrigins describes the daemons with a configuration file that this user can reach, and that respond before ctx
// ends.
func RunningOrigins(ctx context.Context) []Origin {
	sockets := listening(ctx, clientFolders(""), func([]string) bool { return true })
	origins := make([]Origin, len(sockets))
	var asking sync.WaitGroup
	for i, socket := range sockets {
		asking.Go(func() { _ = Socket(socket).Exchange(ctx, AskOrigin.Name(), nil, &origins[i]) }) // it stays empty
	}
	asking.Wait()
	return slices.DeleteFunc(origins, func(o Origin) bool { return o.File == "" })
}

func listening(ctx context.Context, folders []string, matches func(parts []string) bool) (paths []string) {
	for _, folder := range folders {
		paths = append(paths, socketsIn(folder, matches)...)
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return Socket(path).Probe(ctx) != nil })
	// Two of the folders may be the same one.
	slices.SortStableFunc(paths, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	return slices.CompactFunc(paths, func(a, b string) bool { return filepath.Base(a) == filepath.Base(b) })
}

// Probe returns nil if a server accepts connections on the socket.
func (s Socket) Probe(ctx context.Context) error {
	conn, err := s.dial(ctx)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err
}
