package costly

import (
	"slices"
	"strconv"
)

// Shape is one way to make a module expensive. The cost grows with n, for many shapes with its square.
type Shape struct {
	Name  string
	parts func(n int) parts
}

// Module returns the module of size n.
func (s Shape) Module(n int) []byte { return s.parts(n).encode() }

// Locals has n empty functions of n locals each.
var Locals = Shape{"locals", func(n int) parts {
	return parts{functions: slices.Repeat([]function{{locals: min(n, 50_000)}}, n)}
}}

// FalseNames returns a module of a few bytes whose name section declares four billion functions.
func FalseNames() []byte {
	names := append(sized([]byte("name")), 1, 5, 0xff, 0xff, 0xff, 0xff, 0x0f)
	return parts{custom: append([]byte{0}, sized(names)...)}.encode()
}

// Instructions, with a zero for their immediate where they have one.
var (
	block, loop, end = []byte{0x02, 0x40}, []byte{0x03, 0x40}, []byte{0x0b}
	argument         = []byte{0x20, 0}
	emptyIf          = []byte{0x20, 0, 0x04, 0x40, 0x0b}
	store            = []byte{0x36, 0, 0}
	load             = []byte{0x28, 0, 0}
)

// single is a module with one function from a number to a number.
func single(locals int, code ...[]byte) parts {
	return parts{functions: []function{{mapsNumber, locals, slices.Concat(append(code, argument)...)}}}
}

// repeated is the shape of one function that repeats some code.
func repeated(name string, code ...[]byte) Shape {
	return Shape{name, func(n int) parts {
		p := single(0, repeat(n, slices.Concat(code...)...))
		p.tables = copies(1, 0x70, 0, 1)
		return p
	}}
}

// spread is the shape of many functions that repeat some code.
func spread(name string, code ...[]byte) Shape {
	return Shape{name, func(n int) parts {
		p := repeated(name, code...).parts(50)
		p.functions = slices.Repeat(p.functions, n)
		return p
	}}
}

func setLocals(n int) []byte {
	return each(n, func(i int) []byte {
		return slices.Concat(argument, instruction(0x28, 0), number(i), instruction(0x21, i+1))
	})
}

func useLocals(n int) []byte {
	return each(n, func(i int) []byte { return slices.Concat(argument, instruction(0x20, i+1), store) })
}

func table(n int) []byte { return slices.Concat(argument, instruction(0x0e, n), repeat(n+1, 0)) }

func mergedLocals(n int) parts {
	return single(n, block, argument, []byte{0x0d, 0}, setLocals(n), table(n), end, useLocals(n))
}

// Shapes are all known ways.
var Shapes = []Shape{
	Locals,
	{"functions", func(n int) parts { return parts{functions: make([]function, n)} }},
	{"types", func(n int) parts { return parts{types: copies(n, signature(1, 1)...)} }},
	{"long types", func(n int) parts { return parts{types: copies(n, signature(n, n)...)} }},
	{"parameters", func(n int) parts {
		functions := slices.Repeat([]function{{signature: firstType}}, n)
		return parts{types: copies(1, signature(n, 0)...), functions: functions}
	}},
	{"results", func(n int) parts {
		p := single(0, repeat(n, 0x10, 3, 0x10, 4))
		p.types = [][]byte{signature(0, n), signature(n, 0)}
		p.functions = append(p.functions, function{firstType, 0, []byte{0}}, function{signature: firstType + 1})
		return p
	}},
	{"table of results", func(n int) parts {
		p := single(0, []byte{0x02, firstType}, repeat(n, 0x41, 0), table(n), end, repeat(n, 0x21, 0))
		p.types = copies(1, signature(0, n)...)
		return p
	}},
	{"globals", func(n int) parts { return parts{globals: copies(n, i32, 1, 0x41, 0, 0x0b)} }},
	{"globals and calls", func(n int) parts {
		p := single(0, repeat(n, 0x10, 0))
		p.globals = copies(n, i32, 1, 0x41, 0, 0x0b)
		return p
	}},
	{"globals and functions", func(n int) parts {
		return parts{globals: copies(n, i32, 1, 0x41, 0, 0x0b), functions: make([]function, n)}
	}},
	{"exports", func(n int) (p parts) {
		for i := range n {
			p.exports = append(p.exports, export(strconv.Itoa(i), 0, 0))
		}
		return p
	}},
	{"elements", func(n int) parts {
		return parts{elements: copies(1, append([]byte{1, 0}, sized(repeat(n, 0))...)...)}
	}},
	{"segments", func(n int) parts { return parts{data: copies(n, 0, 0x41, 0, 0x0b, 0)} }},
	{"custom sections", func(n int) parts { return parts{custom: repeat(n, 0, 3, 1, 'c', 0)} }},
	{"nested blocks", func(n int) parts { return single(0, repeat(n, block...), repeat(n, 0x20, 0, 0x0d, 0, 0x0b)) }},
	{"nested loops", func(n int) parts { return single(0, repeat(n, loop...), repeat(n, 0x20, 0, 0x0d, 0, 0x0b)) }},
	{"locals in loops", func(n int) parts {
		return single(n, repeat(n, loop...), useLocals(n), setLocals(n), repeat(n, 0x20, 0, 0x0d, 0, 0x0b))
	}},
	{"branch table", func(n int) parts { return single(0, block, table(n), end) }},
	{"exits", func(n int) parts { return single(0, block, repeat(n, 0x20, 0, 0x0d, 0), end) }},
	{"merged locals", mergedLocals},
	{"merged locals in functions", func(n int) parts {
		return parts{functions: slices.Repeat(mergedLocals(50).functions, n)}
	}},
	{"live locals", func(n int) parts { return single(n, setLocals(n), repeat(n, emptyIf...), useLocals(n)) }},
	{"live operands", func(n int) parts {
		return single(0, repeat(n, 0x20, 0, 0x28, 0, 0), repeat(n, emptyIf...), repeat(n-1, 0x6a), []byte{0x21, 0})
	}},
	{"checked addresses", func(n int) parts {
		return single(0, argument, repeat(n, load...), []byte{0x21, 0}, repeat(n, emptyIf...))
	}},
	repeated("ifs", emptyIf),
	repeated("loads", argument, load, []byte{0x21, 0}),
	repeated("divisions", argument, argument, []byte{0x6d, 0x21, 0}),
	repeated("conversions", argument, []byte{0xb3, 0xaf, 0xa7, 0x21, 0}),
	repeated("indirect calls", argument, []byte{0x11, 0, 0}),
	repeated("fills", argument, argument, argument, []byte{0xfc, 11, 0}),
	repeated("zeros", argument, []byte{0x41, 0, 0x41, 0x80, 4, 0xfc, 11, 0}),
	repeated("vectors", argument, []byte{0xfd, 17, 0xfd, 0xf9, 1, 0xfd, 98, 0xfd, 27, 0, 0x21, 0}),
	spread("additions in functions", argument, argument, []byte{0x6a, 0x21, 0}),
	spread("nothing in functions", []byte{0x41, 0, 0x1a}),
	spread("conversions in functions", argument, []byte{0xb3, 0xaf, 0xa7, 0x21, 0}),
	spread("loads in functions", argument, load, []byte{0x21, 0}),
	spread("ifs in functions", emptyIf),
}
