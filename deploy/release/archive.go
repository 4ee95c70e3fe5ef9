package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"path"
	"time"
)

// archive writes the files below one top folder, which has the archive's name.
func (r *release) archive(name, goos string, files contents) error {
	extension, write := ".tar.gz", writeTarGz
	if goos == "windows" {
		extension, write = ".zip", writeZip
	}
	return r.create(name+extension, func(w io.Writer) error { return write(w, name, files, r.time) })
}

func writeTarGz(w io.Writer, top string, files contents, modified time.Time) error {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, name := range files.paths() {
		f := files[name]
		err := archive.WriteHeader(&tar.Header{
			Name: path.Join(top, name), Mode: int64(f.mode()), Size: int64(len(f.data)), ModTime: modified,
			Uname: "root", Gname: "root",
		})
		if err != nil {
			return err
		}
		if _, err := archive.Write(f.data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}

func writeZip(w io.Writer, top string, files contents, modified time.Time) error {
	archive := zip.NewWriter(w)
	for _, name := range files.paths() {
		header := &zip.FileHeader{Name: path.Join(top, name), Method: zip.Deflate, Modified: modified}
		header.SetMode(files[name].mode())
		entry, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := entry.Write(files[name].data); err != nil {
			return err
		}
	}
	return archive.Close()
}
