package archive

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// ContentsFile holds what clients saw just before the server stopped.
const ContentsFile = "contents.json"

// Path returns the file of a fixture in a format's folder. stop says how the server was stopped.
func Path(format, kind, stop string) string { return filepath.Join(format, kind+"-"+stop+".tar.zst") }

// Pack archives dir. It refuses a file that contains the path of the temporary directory.
func Pack(t *testing.T, dir, path string) {
	t.Helper()
	if _, err := os.Stat(path); err == nil {
		t.Fatalf("%s exists: a fixture is written only once", path)
	}
	var data bytes.Buffer
	compressor, err := zstd.NewWriter(&data, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	archive := tar.NewWriter(compressor)
	files := os.DirFS(dir)
	check(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			return archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o700})
		}
		content, err := fs.ReadFile(files, name)
		check(t, err)
		if entry.Name() == "trellis.workdir" { // a fixture is opened in another folder, like data that has been moved
			content = bytes.ReplaceAll(content, []byte(dir), []byte("/srv/trellis"))
		}
		if bytes.Contains(content, []byte(os.TempDir()+string(filepath.Separator))) {
			return fmt.Errorf("%s contains a path of this machine", name)
		}
		check(t, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}))
		_, err = archive.Write(content)
		return err
	}))
	check(t, archive.Close())
	check(t, compressor.Close())
	check(t, os.WriteFile(path, data.Bytes(), 0o644))
}

// Unpack extracts a fixture into a new temporary directory.
func Unpack(t *testing.T, path string) string {
	t.Helper()
	dir := t.TempDir()
	data, err := os.ReadFile(path)
	check(t, err)
	decompressor, err := zstd.NewReader(bytes.NewReader(data))
	check(t, err)
	defer decompressor.Close()
	for archive := tar.NewReader(decompressor); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return dir
		}
		check(t, err)
		target := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			check(t, os.Mkdir(target, 0o700))
			continue
		}
		content, err := io.ReadAll(archive)
		check(t, err)
		check(t, os.WriteFile(target, content, 0o600))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
