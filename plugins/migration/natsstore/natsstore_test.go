package natsstore

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// These tests write the files themselves. test/compat/differential has those that read the files of real servers.

var le = binary.LittleEndian

const someTime = 1_800_000_000e9

// appendRecord adds a record to block n of the stream S.
func appendRecord(block []byte, n int, seq uint64, header, payload string) []byte {
	const subject = "s"
	body, length := []byte(subject), uint32(recordHead+checksumSize)
	if header != "" {
		body, length = append(le.AppendUint32(body, uint32(len(header))), header...), length|hasHeader
	}
	body = append(body, payload...)
	stamp := le.AppendUint64(le.AppendUint64(nil, seq), someTime)
	block = append(le.AppendUint32(block, length+uint32(len(body))), stamp...)
	block = append(le.AppendUint16(block, uint16(len(subject))), body...)
	return append(block, checksumOf(fmt.Sprint("S-", n), append(stamp, subject+header+payload...))...)
}

func blockOf(n int, seqs ...uint64) (block []byte) {
	for _, seq := range seqs {
		block = appendRecord(block, n, seq, "", "x")
	}
	return block
}

func compress(block []byte) []byte {
	out := bytes.NewBuffer(binary.AppendUvarint([]byte(compressedPrefix), uint64(len(block))))
	w, end := s2.NewWriter(out, s2.WriterConcurrency(1), s2.WriterBlockSize(4<<10)), len(block)-checksumSize
	_, _ = w.Write(block[:end]) // a buffer takes everything
	_ = w.Close()
	return append(out.Bytes(), block[end:]...)
}

func uvarints(to []byte, values ...uint64) []byte {
	for _, v := range values {
		to = binary.AppendUvarint(to, v)
	}
	return to
}

// encodeIndex returns an index of blocks 1 and up. Each is its first and last sequence, followed by deleted ones.
func encodeIndex(version byte, tail []byte, blocks ...[]uint64) []byte {
	x := uvarints([]byte{indexMagic, version}, 0, 0, 0, 0, blocks[len(blocks)-1][1], 0, 1, 1, 's', 1, 1)
	if version >= 4 {
		x = append(x, 1)
	}
	x = uvarints(x, uint64(len(blocks)))
	for i, b := range blocks {
		x = uvarints(x, uint64(i+1), 1, b[0], 0, b[1], 0, uint64(len(b)-2))
		x = append(x, make([]byte, min(version, 3)-1)...)
		if len(b) > 2 {
			x = le.AppendUint32(le.AppendUint32(append(x, seqSetMagic, 2), uint32(len(b)-2)), uint32(len(b)-2))
		}
		for _, seq := range b[2:] {
			bitmap := make([]byte, 256+2)
			bitmap[seq%2048/8] = 1 << (seq % 8)
			x = append(le.AppendUint64(x, seq-seq%2048), bitmap...)
		}
	}
	x = append(uvarints(x, uint64(len(blocks))), tail[len(tail)-checksumSize:]...)
	return append(x, checksumOf("S", x)...)
}

// readFiles reads a stream S that consists of some files, and returns it with the sequences of its messages.
func readFiles(t *testing.T, files map[string][]byte) (s *Stream, seqs []uint64, err error) {
	config := []byte(`{"name":"S","allow_atomic":true}`)
	all := map[string][]byte{configFile: config, configSumFile: []byte(hex.EncodeToString(checksumOf("S", config)))}
	maps.Copy(all, files)
	l := Location{Account: "A", Name: "S", Dir: t.TempDir()}
	for name, content := range all {
		path := filepath.Join(l.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if s, err = l.Read(t.Context(), nil, func(int64) {}); err != nil {
		return nil, nil, err
	}
	for r, err := range s.Messages(0) {
		if err != nil {
			t.Fatal(err)
		}
		seqs = append(seqs, r.Seq)
	}
	if uint64(len(seqs)) != s.State.Messages {
		t.Fatal("the state is ", s.State, ", and the messages are ", seqs)
	}
	return s, seqs, nil
}

func TestFilesAreReadAsNATSServerRecoversThem(t *testing.T) {
	t.Parallel()
	first, second := blockOf(1, 1, 2, 3), blockOf(2, 4, 5)
	index := encodeIndex(4, second, []uint64{2, 3}, []uint64{4, 5, 4})
	type files = map[string][]byte
	for name, c := range map[string]struct {
		files  files
		seqs   []uint64
		last   uint64
		damage string
	}{
		"current index": {
			files{"msgs/1.blk": first, "msgs/2.blk": second, "msgs/index.db": index}, []uint64{2, 3, 5}, 5, "",
		},
		"stale index": {
			files{"msgs/1.blk": first, "msgs/2.blk": blockOf(2, 4, 5, 2|tombstoneBit), "msgs/index.db": index},
			[]uint64{1, 3, 4, 5}, 5, "",
		},
		"corrupt index": {files{"msgs/1.blk": first, "msgs/index.db": index[1:]}, []uint64{1, 2, 3}, 3, ""},
		"missing block": {files{"msgs/2.blk": second, "msgs/index.db": index}, []uint64{4, 5}, 5, "1.blk, offset 0"},
		"short block": {
			files{"msgs/1.blk": first[:64], "msgs/2.blk": second, "msgs/index.db": index},
			[]uint64{2, 5}, 5, "1.blk, offset 64",
		},
		"damage in a deleted message": {
			files{"msgs/1.blk": append([]byte{99}, first[1:]...), "msgs/2.blk": second, "msgs/index.db": index},
			[]uint64{2, 3, 5}, 5, "",
		},
		"torn early block": {
			files{"msgs/1.blk": first[:70], "msgs/2.blk": second}, []uint64{1, 2, 4, 5}, 5, "1.blk, offset 64",
		},
		"overlapping blocks": {
			files{"msgs/1.blk": first, "msgs/2.blk": blockOf(2, 3, 4)}, []uint64{1, 2, 3, 4}, 4, "2.blk, offset 0",
		},
		"interrupted purge": {files{"msgs/1.blk": first, "__new_msgs__/2.blk": blockOf(2, 3|tombstoneBit)}, nil, 3, ""},
		"garbage after a compressed block": {
			files{"msgs/1.blk": append(compress(first), make([]byte, 99)...)}, []uint64{1, 2, 3}, 3, "",
		},
		"interrupted batch": {
			files{
				"msgs/1.blk":                  appendRecord(nil, 1, 1, "NATS/1.0\r\nNats-Batch-Id: b\r\n\r\n", ""),
				"batches/0ZkM0vRC/msgs/1.blk": nil,
			},
			[]uint64{1}, 1, `batch "b"`,
		},
	} {
		s, seqs, err := readFiles(t, c.files)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		damage := fmt.Sprint(s.Damage)
		if !slices.Equal(seqs, c.seqs) || s.State.Last != c.last ||
			!strings.Contains(damage, c.damage) || c.damage == "" && s.Damage != nil {
			t.Errorf("%s: messages %v up to %d, damage %s", name, seqs, s.State.Last, damage)
		}
	}
}

func TestUnknownFormatsAreRefused(t *testing.T) {
	t.Parallel()
	block := blockOf(1, 1)
	for want, files := range map[string]map[string][]byte{
		"before 2.10":     {"msgs/1.blk": block, "msgs/1.idx": nil},
		"later than 2.15": {"msgs/1.blk": block, "msgs/index.db": encodeIndex(5, block, []uint64{1, 1})},
	} {
		if _, _, err := readFiles(t, files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// It is not parallel, because it counts the allocations of the process.
func TestHugeDamagedFilesAreNotReadIntoMemory(t *testing.T) {
	config := []byte(`{"name":"S","sources":[{}]}`)
	for name, want := range map[string]string{
		"msgs/index.db":  "its checksum does not match",
		"sources.db":     "is malformed",
		"meta.inf":       "629145600 bytes exceed the limit of 67108864",
		"meta.key":       "629145600 bytes exceed the limit of 4096",
		"meta.sum":       "does not match the checksum",
		"msgs/1.key":     "exceed the limit",
		"msgs/2.blk":     "too many for a block",
		"obs/C/o.dat":    "exceed the limit",
		"obs/C/meta.inf": "exceed the limit",
	} {
		l := Location{Account: "A", Name: "S", Dir: t.TempDir()}
		files := map[string][]byte{"meta.inf": config, "msgs/1.blk": blockOf(1, 1), "obs/C/meta.inf": config}
		files[name] = nil
		for name, content := range files {
			path := filepath.Join(l.Dir, name)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Truncate(filepath.Join(l.Dir, name), 600<<20); err != nil { // a sparse file
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s, err := l.Read(t.Context(), nil, func(int64) {})
		runtime.ReadMemStats(&after)
		if err != nil {
			t.Fatal(name, err)
		}
		if got := fmt.Sprint(s.Damage, s.Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", name, got, want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; testsize.MeasuresMemory() && allocated > 8<<20 {
			t.Errorf("%s: %d bytes were allocated", name, allocated)
		}
	}
}

// Whatever byte changes, no record is altered, and only the one with that byte is lost.
func TestOneChangedByteLosesOneRecord(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var block []byte
		var want []string
		var starts []int
		for i, payload := range rapid.SliceOfN(rapid.String(), 1, 6).Draw(t, "payloads") {
			header := rapid.String().Draw(t, "header")
			starts, want = append(starts, len(block)), append(want, header+payload)
			block = appendRecord(block, 1, uint64(i+1), header, payload)
		}
		at := rapid.IntRange(0, len(block)-1).Draw(t, "offset")
		block[at] ^= byte(rapid.IntRange(1, 255).Draw(t, "bits"))
		hit, _ := slices.BinarySearch(starts, at+1)
		var got []string
		bad := walkBlock(block, newChecksum("S-1"), func(r *Record, _ int) bool {
			got = append(got, string(r.Header)+string(r.Payload))
			return true
		})
		if len(bad) == 0 { // the checksum does not cover the lengths, which only divide the bytes into parts
			if at-starts[hit-1] < 20 || len(got) != len(want) {
				t.Fatalf("the change went unnoticed: %q", got)
			}
			return
		}
		if !slices.Equal(got, slices.Delete(want, hit-1, hit)) || len(bad) != 1 || bad[0].from != starts[hit-1] {
			t.Fatalf("got %q and %v", got, bad)
		}
	})
}

func TestIndexesOfAllVersionsAreDecoded(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		first := rapid.Uint64Range(1, 1<<40).Draw(t, "first")
		deleted := rapid.SliceOfNDistinct(rapid.Uint64Range(first, first+4999), 0, 5, rapid.ID).Draw(t, "deleted")
		version := byte(rapid.IntRange(1, maxIndexVersion).Draw(t, "version"))
		file := encodeIndex(version, blockOf(1, 1), append([]uint64{first, first + 4999}, deleted...))
		x, err := decodeIndexFile(file, nil)
		want := make(seqSet)
		for _, seq := range deleted {
			want.add(seq)
		}
		if err != nil || !maps.Equal(x.deleted, want) || x.blocks[1].messages != uint64(5000-len(deleted)) {
			t.Fatalf("got %+v, %v", x, err)
		}
		if _, err := decodeIndex(file[:rapid.IntRange(0, len(file)-checksumSize-1).Draw(t, "cut")]); err == nil {
			t.Fatal("a truncated index was accepted")
		}
	})
}

func TestConsumerStatesAndSourcesAreDecoded(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		n := rapid.SliceOfN(rapid.Uint64Range(1, 1<<30), 6, 6).Draw(t, "numbers")
		file := binary.AppendVarint(uvarints([]byte{consumerMagic, 2}, n[0], n[1], n[2], n[3], 1), 100)
		file = uvarints(binary.AppendVarint(uvarints(file, n[4], n[5]), 30), 1, n[4], 7)
		want := &ConsumerState{
			Floor: Position{n[0], n[1]}, Delivered: Position{n[2], n[3]},
			Pending:     map[uint64]Delivery{n[1] + n[4]: {n[0] + n[5], 70e9}},
			Redelivered: map[uint64]uint64{n[1] + n[4]: 7},
		}
		if got, err := DecodeConsumerState(file); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v", got, err)
		}
		if _, err := DecodeConsumerState(file[:rapid.IntRange(1, len(file)-1).Draw(t, "cut")]); err == nil {
			t.Fatal("a truncated state was accepted")
		}

		name := rapid.String().Draw(t, "source")
		file = le.AppendUint64(le.AppendUint64([]byte{1}, 1), n[0])
		file = uvarints(append(uvarints(file, uint64(len(name))), name...), n[1], 1, 'i')
		if got, from, ok := decodeSources(file); !ok || from != n[0] || got[name] != (SourceOffset{n[1], "i"}) {
			t.Fatalf("got %v from %d", got, from)
		}
		if _, _, ok := decodeSources(file[:len(file)-1]); ok {
			t.Fatal("truncated sources were accepted")
		}
	})
}

func FuzzFiles(f *testing.F) {
	block := blockOf(1, 1, 2, 1|tombstoneBit)
	index := encodeIndex(4, block, []uint64{1, 2, 1})
	for _, seed := range [][]byte{block, compress(block), index, {22, 2, 0, 0, 1, 1}} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _ = decodeIndex(file)
		_, _ = DecodeConsumerState(file)
		_, _, _ = decodeSources(file)
		if _, err := unwrapKey([]string{"key"}, "A", "S", file); err == nil {
			t.Error("it passes for a key file")
		}
		if bytes.HasPrefix(file, []byte(compressedPrefix)) {
			file, _ = new(blockReader).decompress(blockFile{}, file)
		}
		covered := 0
		for _, bad := range walkBlock(file, newChecksum("S-1"), func(r *Record, _ int) bool {
			covered += r.Size
			return true
		}) {
			covered += bad.to - bad.from
		}
		if covered != len(file) {
			t.Errorf("records and damage cover %d of %d bytes", covered, len(file))
		}
	})
}
