package costly

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// parts are what a module has beside the exports of a guest. Its own types start at index 2, and functions at 2.
type parts struct {
	types, tables, globals, exports, elements, data [][]byte

	functions []function
	pages     int
	custom    []byte
}

type function struct {
	signature int
	locals    int // of type i32
	code      []byte
}

// The types that every module has.
const (
	returnsNothing = iota
	mapsNumber
	firstType
)

const i32 = 0x7f

func number(n int) []byte { return binary.AppendUvarint(nil, uint64(n)) }

func sized(b []byte) []byte { return append(number(len(b)), b...) }

func vector(items [][]byte) []byte { return append(number(len(items)), bytes.Join(items, nil)...) }

func section(id byte, items [][]byte) []byte { return append([]byte{id}, sized(vector(items))...) }

func repeat(n int, b ...byte) []byte { return bytes.Repeat(b, n) }

func copies(n int, b ...byte) [][]byte { return slices.Repeat([][]byte{b}, n) }

// each concatenates the results of part for 0 to n-1.
func each(n int, part func(i int) []byte) (all []byte) {
	for i := range n {
		all = append(all, part(i)...)
	}
	return all
}

func instruction(op byte, index int) []byte { return append([]byte{op}, number(index)...) }

func signature(parameters, results int) []byte {
	return slices.Concat([]byte{0x60}, sized(repeat(parameters, i32)), sized(repeat(results, i32)))
}

func export(name string, kind byte, index int) []byte {
	return append(sized([]byte(name)), instruction(kind, index)...)
}

func (p parts) encode() []byte {
	var signatures, bodies [][]byte
	abi := []function{{signature: returnsNothing}, {signature: mapsNumber, code: []byte{0x41, 0}}}
	for _, f := range append(abi, p.functions...) {
		signatures = append(signatures, number(f.signature))
		bodies = append(bodies, sized(slices.Concat([]byte{1}, number(f.locals), []byte{i32}, f.code, []byte{0x0b})))
	}
	exports := [][]byte{
		export("memory", 2, 0), export("trellis_abi_1", 0, 0), export("trellis_buffer", 0, 1),
		export("trellis_call", 0, 1), export("trellis_transform", 0, 1),
	}
	return slices.Concat(
		[]byte("\x00asm\x01\x00\x00\x00"),
		section(1, append([][]byte{signature(0, 0), signature(1, 1)}, p.types...)), section(3, signatures),
		section(4, p.tables), section(5, [][]byte{instruction(0, max(p.pages, 1))}), section(6, p.globals),
		section(7, append(exports, p.exports...)), section(9, p.elements), section(10, bodies), section(11, p.data),
		p.custom,
	)
}
