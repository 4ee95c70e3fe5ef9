package released

import (
	"archive/tar"
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// A fixture is a tar archive, compressed with Zstandard, of a server's working directory: server.conf, the state and
// store files, and these.
const (
	contentsFile = "contents.json" // what clients saw just before the server stopped
	dumpFile     = "dump.sql"      // the database of an external store
	backupFile   = "main.backup"   // a backup, in place of the store
	fixtureExt   = ".tar.zst"
)

// pack archives dir. It refuses a file that contains the path of the temporary directory.
func pack(t *testing.T, dir, path string) {
	t.Helper()
	if _, err := os.Stat(path); err == nil {
		t.Fatalf("%s exists: a fixture is written only once", path)
	}
	var data bytes.Buffer
	compressor := must(zstd.NewWriter(&data, zstd.WithEncoderLevel(zstd.SpeedBestCompression)))(t)
	archive := tar.NewWriter(compressor)
	files := os.DirFS(dir)
	check(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			return archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o700})
		}
		content := must(fs.ReadFile(files, name))(t)
		if bytes.Contains(content, []byte(os.TempDir()+string(filepath.Separator))) {
			t.Fatalf("%s contains a path of this machine", name)
		}
		check(t, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}))
		_, err = archive.Write(content)
		return err
	}))
	check(t, archive.Close())
	check(t, compressor.Close())
	check(t, os.WriteFile(path, data.Bytes(), 0o644))
}

// unpack extracts a fixture into a new temporary directory.
func unpack(t *testing.T, path string) string {
	t.Helper()
	dir := t.TempDir()
	decompressor := must(zstd.NewReader(bytes.NewReader(must(os.ReadFile(path))(t))))(t)
	defer decompressor.Close()
	for archive := tar.NewReader(decompressor); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return dir
		}
		check(t, err)
		if target := filepath.Join(dir, header.Name); header.Typeflag == tar.TypeDir {
			check(t, os.Mkdir(target, 0o700))
		} else {
			check(t, os.WriteFile(target, must(io.ReadAll(archive))(t), 0o600))
		}
	}
}
