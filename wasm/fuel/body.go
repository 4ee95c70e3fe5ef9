package fuel

// A point is a place in a function body where the pass splices something in, before the instruction at that offset.
type point struct {
	at   int
	kind pointKind
	// cost is what the segment that begins here costs.
	cost int64
	// until is, for a loop, the offset of its end when the counter can stay in a local up to there, else 0; for what is replaced, where it ends.
	until int
	// rate is what the operand on top of the stack costs.
	rate rate
	// number is the label that comes here, that of where a table leads for 0 in local, or how many zeros are stored.
	number, local uint32
}

type pointKind uint8

const (
	pointCharge    pointKind = iota // a segment begins
	pointCheck                      // a segment begins that may run again and again
	pointLoop                       // a loop begins: the counter may move into a local
	pointOperand                    // an instruction follows that pays by its operand
	pointLabel                      // a label follows, in whose place another comes
	pointTable                      // a branch by a table follows
	pointZeros                      // constants and a memory.fill follow, in whose place stores come
	pointReference                  // a ref.func follows, in whose place a global is read
)

// A frame is a block, loop, if or the function itself while its inside is read.
type frame struct {
	opcode byte
	live   bool       // it was entered by code that can run
	branch bool       // a branch leads to its label
	calls  bool       // there is a call inside
	loop   int        // for a loop, its pointLoop; the point of its first segment is the next
	table  *jumpTable // that is in front of its inside, or nil
}

// unreachable is the segment while code is read that cannot run.
const unreachable = -1

// A body is a function body while it is read.
type body struct {
	*reader
	module  *module
	locals  uint32 // parameters included
	frames  []frame
	points  []point
	segment int // the point of the segment that is open, or unreachable
	operand bool
	calls   bool

	pattern pattern     // of the last instructions
	local   uint32      // that was named last
	numbers [2]constant // the last two
	zeros   bool        // some are stored
}

// scan reads the instructions of a body and finds the points.
func (b *body) scan(entry int64) {
	b.begin(entry)
	for b.unfinished() {
		b.instruction()
	}
	b.finish("function")
}

func (b *body) begin(entry int64) {
	b.frames = append(b.frames[:0], frame{opcode: opBlock, live: true})
	b.points, b.operand, b.calls, b.pattern, b.zeros = b.points[:0], false, false, patternNone, false
	b.open(pointCheck)
	b.points[0].cost = entry
}

// unfinished reports whether the body needs another instruction.
func (b *body) unfinished() bool { return len(b.frames) > 0 && b.err == nil }

// open begins a segment at the next instruction.
func (b *body) open(kind pointKind) {
	b.segment = len(b.points)
	b.points = append(b.points, point{at: b.at, kind: kind})
}

func (b *body) charge(cost uint8) {
	if b.segment != unreachable {
		b.points[b.segment].cost += int64(cost)
	}
}

// instruction reads one instruction.
func (b *body) instruction() {
	start, before := b.at, b.pattern
	b.pattern = patternNone
	op := b.byte()
	row := plain[op]
	switch row.immediate {
	case takesMisc:
		b.extended(start, before)
		return
	case takesVector:
		b.vector(start)
		return
	case unknown:
		b.refuse(start, op)
		return
	}
	b.charge(row.cost)
	switch op {
	case opBlock, opLoop, opIf:
		b.enter(op, start)
	case opElse:
		b.otherwise(start)
	case opEnd:
		b.leave(start)
	case opBr:
		b.branch(before)
		b.segment = unreachable
	case opBrTable:
		b.branchByTable(start, before)
		b.segment = unreachable
	case opReturn, opUnreachable:
		b.immediate(row.immediate)
		b.segment = unreachable
	case opBrIf:
		b.immediate(row.immediate)
		if b.segment != unreachable {
			b.open(pointCharge)
		}
	case opCall:
		if uint64(b.u32()) < uint64(b.module.imported) {
			b.charge(costHostCall - costCall)
		}
		b.frames[len(b.frames)-1].calls = true
	case opCallIndirect:
		b.immediate(row.immediate)
		b.frames[len(b.frames)-1].calls = true
	case opRefFunc:
		b.replaceReference(start)
	case opMemoryGrow:
		b.payOperand(start, growRate)
		b.immediate(row.immediate)
	default:
		b.immediate(row.immediate)
	}
	b.pattern = b.follow(before, op, start)
}

func (b *body) refuse(start int, op byte) {
	if feature, known := foreign[op]; known {
		b.fail(ErrUnsupported, start, "opcode %#x (%s)", op, feature)
		return
	}
	b.fail(ErrUnsupported, start, "opcode %#x", op)
}

// extended reads an instruction behind opMisc.
func (b *body) extended(start int, before pattern) {
	op := b.u32()
	if op > 0xff || extended[op].immediate == unknown {
		b.fail(ErrUnsupported, start, "opcode %#x %d", opMisc, op)
		return
	}
	if op == miscMemoryFill && b.storeZeros(before) {
		return
	}
	if rate, found := bulkRates[op]; found {
		b.payOperand(start, rate)
	}
	b.charge(extended[op].cost)
	b.immediate(extended[op].immediate)
}

// vector reads an instruction behind opVector. Its number must be written in the fewest bytes: runtimes are known that
// look at one byte only.
func (b *body) vector(start int) {
	position := b.at
	op := b.u32()
	if op > 0xff || vectors[op].immediate == unknown {
		b.fail(ErrUnsupported, start, "opcode %#x %d", opVector, op)
		return
	}
	if shortest := 1 + int(op>>7); b.at-position != shortest {
		b.fail(ErrMalformed, start, "opcode %#x %d is written in %d bytes", opVector, op, b.at-position)
	}
	b.charge(vectors[op].cost)
	b.immediate(vectors[op].immediate)
}

// payOperand has the instruction at start pay for the operand on top of the stack.
func (b *body) payOperand(start int, rate rate) {
	if b.segment != unreachable {
		b.points = append(b.points, point{at: start, kind: pointOperand, rate: rate})
		b.operand = true
	}
}

// enter reads the type of a block, loop or if and goes inside.
func (b *body) enter(op byte, start int) {
	b.immediate(takesBlockType)
	if len(b.frames) == maxNesting {
		b.fail(ErrLimit, start, "more than %d nested blocks", maxNesting)
	}
	inside := frame{opcode: op, live: b.segment != unreachable}
	if inside.live && op == opLoop {
		inside.loop = len(b.points)
		b.points = append(b.points, point{at: start, kind: pointLoop})
	}
	if inside.live && op != opBlock {
		b.open(pointCharge)
	}
	b.frames = append(b.frames, inside)
}

// otherwise goes from the one branch of an if to the other.
func (b *body) otherwise(start int) {
	f := &b.frames[len(b.frames)-1]
	if f.opcode != opIf {
		b.fail(ErrMalformed, start, "else without if")
		return
	}
	f.opcode = opElse
	if f.live {
		b.open(pointCharge)
	}
}

// leave goes out of the innermost frame. Code behind a loop runs only after the last segment in it, and so belongs to that one.
func (b *body) leave(start int) {
	last := len(b.frames) - 1
	f := b.frames[last]
	b.frames = b.frames[:last]
	if last == 0 {
		b.calls = f.calls
		return
	}
	b.frames[last-1].calls = b.frames[last-1].calls || f.calls
	switch {
	case !f.live:
	case f.opcode == opLoop:
		if f.branch {
			b.points[f.loop+1].kind = pointCheck
			if !f.calls {
				b.points[f.loop].until = start
			}
		}
	case f.branch || f.opcode != opBlock:
		b.open(pointCharge)
	}
}

// target notes a branch to the frame so many frames out.
func (b *body) target(start int, depth uint32) {
	if uint64(depth) >= uint64(len(b.frames)) {
		b.fail(ErrMalformed, start, "a branch out of %d blocks, of %d", depth, len(b.frames))
		return
	}
	b.frames[len(b.frames)-1-int(depth)].branch = true
}
