package fuel

// A point is an offset in a function body at which the pass inserts or replaces code.
type point struct {
	at   int
	kind pointKind
	// cost is the cost of the segment that begins here.
	cost int64
	// until is the end of the replaced instructions. For a loop it is the loop's end if the counter can stay in a local
	// until then, and otherwise 0.
	until int
	// rate is the cost per unit of the operand on top of the stack.
	rate rate
	// number is the new label, the label of a br_table for the value 0 in local, or the number of zero bytes to store.
	number, local uint32
}

type pointKind uint8

const (
	pointCharge    pointKind = iota // a segment begins
	pointCheck                      // a segment begins that may run repeatedly
	pointLoop                       // a loop begins: the counter may move into a local
	pointOperand                    // the next instruction is charged by its operand
	pointLabel                      // the next label is replaced
	pointTable                      // a br_table follows
	pointZeros                      // constants and a memory.fill are replaced by stores
	pointReference                  // a ref.func is replaced by a global.get
)

// A frame is an open block, loop or if, or the function itself.
type frame struct {
	opcode byte
	live   bool       // entered by reachable code
	branch bool       // a branch leads to its label
	calls  bool       // there is a call inside
	loop   int        // for a loop, its pointLoop; the point of its first segment is the next
	table  *jumpTable // the table at its start, or nil
}

// unreachable is the value of body.segment in dead code.
const unreachable = -1

// A body holds the state of reading a function body.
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
	local   uint32      // the last local index read
	numbers [2]constant // the last two
	zeros   bool        // a memory.fill was replaced by stores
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
	b.points = b.points[:0]
	b.operand = false
	b.calls = false
	b.pattern = patternNone
	b.zeros = false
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

// extended reads an instruction with the prefix opMisc.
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

// vector reads an instruction with the prefix opVector. Its number must have the shortest encoding, because some
// runtimes read only one byte.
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

// payOperand charges the instruction at start for the operand on top of the stack.
func (b *body) payOperand(start int, rate rate) {
	if b.segment != unreachable {
		b.points = append(b.points, point{at: start, kind: pointOperand, rate: rate})
		b.operand = true
	}
}

// enter reads the type of a block, loop or if, and pushes its frame.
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

// otherwise reads an else.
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

// leave pops the innermost frame. Code after a loop runs only after the loop's last segment, and so belongs to it.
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

// target records a branch to the frame at the given depth.
func (b *body) target(start int, depth uint32) {
	if uint64(depth) >= uint64(len(b.frames)) {
		b.fail(ErrMalformed, start, "a branch out of %d blocks, of %d", depth, len(b.frames))
		return
	}
	b.frames[len(b.frames)-1-int(depth)].branch = true
}
