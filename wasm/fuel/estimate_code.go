package fuel

import (
	"math"
	"time"
)

// Weights of code, in bytes. An operation is about one instruction of the compiler's intermediate form.
const (
	codePerOperation     = 6
	functionPerOperation = 600
	functionPerBlock     = 2500
	functionPerVariable  = 64
	// A move carries one variable or operand along one edge of the control flow graph.
	codePerMove     = 3
	codePerSpill    = 13 // more for a move of a variable for which there is no register
	registers       = 12
	functionPerMove = 400
	// functionPerLive is for a value that lives through a block.
	functionPerLive = 40
	// scratchPerLocal is for the interpreter, which clears each local with an instruction of its own.
	scratchPerLocal = 96
)

// Weights of code, in CPU time.
const (
	timePerByte      = 3 * time.Nanosecond // of the function's working memory
	timePerBlockPair = 12 * time.Nanosecond
	timePerGlobal    = 150 * time.Nanosecond // every function declares them all
	timePerLoopMove  = 200 * time.Nanosecond // for each level of nested loops
)

// Operations of instructions that the compiler or this pass expands.
const (
	operationsPerAccess     = 8 // with its bounds check
	operationsPerCall       = 6
	operationsPerCheck      = 30 // an indirect call, a bulk or table instruction
	operationsPerPoint      = 3
	operationsPerConversion = 28 // between integers and floats
	operationsPerVector     = 6
)

// functionShape counts what the compiler multiplies in one function. It overestimates where types would tell more.
type functionShape struct {
	operations, blocks, edges int64
	variables                 int64 // locals and globals whose values cross blocks
	operandMoves              int64 // of blocks' parameters and results
	live                      int64 // sum over the blocks of the operands and checked addresses at their start
	height                    int64 // of the operand stack
	checked                   int64 // addresses whose bounds checks hold on every path to here

	loops, deepestLoops int64 // around here, and anywhere

	scopes []scope
	// locals and globals hold the stamp of the block that last set each, or crossing.
	locals, globals map[uint32]int64
}

// crossing marks a variable that is already counted.
const crossing = -1

// scope is a block, loop or if while its inside is read.
type scope struct {
	height              int64 // below its parameters
	parameters, results int64
	loop                bool
	checkedAtStart      int64
	checkedAtEnd        int64 // the least of the paths that lead there
}

// estimateCode adds the cost of every function body.
func (m *module) estimateCode(r *reader) {
	b := body{module: m}
	for i := range m.bodies {
		r.function = m.imported + i
		content := r.part(r.u32())
		b.reader = &content
		m.estimate.addFunction(&b, m.functions[r.function])
		r.err = content.err
		if r.err != nil {
			return
		}
	}
	r.function = NoFunction
}

func (e *estimate) addFunction(b *body, signature uint32) {
	m, f := b.module, &e.function
	parameters, results := int64(m.parameters[signature]), int64(m.results[signature])
	_, _, declared := readLocals(b.reader)
	b.locals = uint32(parameters) + declared
	e.Module += int64(declared)
	e.Scratch += int64(declared) * scratchPerLocal
	e.check(b.reader, "locals")

	*f = functionShape{
		operations: 2 * (parameters + results), blocks: 2, variables: 4,
		scopes: append(f.scopes[:0], scope{results: results}),
		locals: make(map[uint32]int64), globals: make(map[uint32]int64),
	}
	declarations := (int64(b.locals) + int64(m.globals)) * functionPerVariable
	b.begin(0)
	for b.unfinished() {
		start, points := *b.reader, len(b.points)
		b.instruction()
		if b.err == nil {
			e.addPoints(b.points[points:])
			e.addInstruction(m, &start)
			e.Function = max(e.Function, declarations+f.memory())
			e.check(b.reader, "instructions, branches and variables")
		}
	}
	b.finish("function")

	spills := max(f.variables-registers, 0)*f.edges + f.operandMoves
	code := f.operations*codePerOperation + f.moves()*codePerMove + spills*codePerSpill
	e.Code += code
	e.Scratch += 2 * code // by function, and serialized for the cache
	e.Time += time.Duration(f.memory())*timePerByte + time.Duration(f.blocks*f.blocks)*timePerBlockPair
	e.Time += time.Duration(f.deepestLoops*f.moves()) * timePerLoopMove
	e.Time += time.Duration(m.globals) * timePerGlobal
	e.check(b.reader, "instructions")
}

func (f *functionShape) moves() int64 { return f.variables*f.edges + f.operandMoves }

// memory returns the compiler's working memory for the instructions so far.
func (f *functionShape) memory() int64 {
	return f.operations*functionPerOperation + f.blocks*functionPerBlock + f.moves()*functionPerMove +
		f.live*functionPerLive
}

// addPoints counts the code that the pass inserts.
func (e *estimate) addPoints(points []point) {
	f := &e.function
	for _, p := range points {
		f.operations += operationsPerPoint
		switch p.kind {
		case pointLoop, pointOperand: // a check, which may call the function that refills the counter
			f.addBlocks(3, 2)
			f.operations += operationsPerCall + e.mutableGlobals
		case pointZeros:
			f.operations += int64(p.number/16) * operationsPerAccess
		}
	}
}

// addInstruction counts the instruction at r, which is known to be well-formed.
func (e *estimate) addInstruction(m *module, r *reader) {
	f := &e.function
	op := r.byte()
	f.height += stackEffect(op)
	switch {
	case op == opLocalGet:
		f.read(f.locals, r.u32())
	case op == opLocalSet, op == opLocalTee:
		f.write(f.locals, r.u32())
	case op == opGlobalGet:
		f.read(f.globals, r.u32())
	case op == opGlobalSet:
		f.write(f.globals, r.u32())
		f.operations++
	case op == opCall, op == opCallIndirect:
		e.addCall(m, op, r.u32())
	case op >= opBlock && op <= opReturn:
		f.addControl(m, op, r)
	case plain[op].immediate == takesAddress:
		f.addAccess()
	case op == opVector:
		f.addVector(r.u32())
	case op == opMisc, op == opMemoryGrow, plain[op].immediate == takesIndex:
		e.growsTable = e.growsTable || op == opMisc && r.u32() == miscTableGrow
		f.operations += operationsPerCheck
		f.addBlocks(3, 4) // fills are loops
	case op >= 0xa8 && op <= 0xba && op != 0xac && op != opI64ExtendU:
		f.operations += operationsPerConversion
	case op >= 0x8b && op <= 0xa6, plain[op].cost == costDivision: // on floats
		f.operations += 2 * costDivision
	default:
		f.operations++
	}
	f.height = max(f.height, 0)
}

// stackEffect bounds how an instruction changes the height of the operand stack, apart from calls and blocks.
func stackEffect(op byte) int64 {
	within := func(first, last byte) bool { return op >= first && op <= last }
	switch {
	case op == opLocalGet, op == opGlobalGet, op == 0x3f, within(opI32Const, opF64Const), op == opRefNull,
		op == opRefFunc, op == opMisc:
		return 1
	case op == opIf, op == opBrIf, op == opCallIndirect, op == opDrop, op == opLocalSet, op == opGlobalSet:
		return -1
	case within(0x46, 0x4f), within(0x51, 0x66), within(0x6a, 0x78), within(0x7c, 0x8a), within(0x92, 0x98),
		within(0xa0, 0xa6): // comparisons and binary arithmetic
		return -1
	case within(0x1b, opSelectTyped), within(0x36, 0x3e): // select and stores
		return -2
	}
	return 0
}

func (f *functionShape) read(variables map[uint32]int64, index uint32) {
	if stamp := variables[index]; stamp != crossing && stamp != f.blocks {
		variables[index] = crossing
		f.variables++
	}
}

func (f *functionShape) write(variables map[uint32]int64, index uint32) {
	if variables[index] != crossing {
		variables[index] = f.blocks
	}
}

func (f *functionShape) addAccess() {
	f.operations += operationsPerAccess
	f.checked++
}

func (f *functionShape) addVector(op uint32) {
	f.operations += operationsPerVector
	switch kind := vectors[op].immediate; {
	case kind == takesAddress, kind == takesAddressAndLane:
		f.addAccess()
	case op == vectorConst:
		f.height++
	}
}

// addCall counts a call, after which the compiler loads every mutable global again.
func (e *estimate) addCall(m *module, op byte, index uint32) {
	f := &e.function
	f.operations += operationsPerCall + e.mutableGlobals
	if op == opCallIndirect {
		f.operations += operationsPerCheck
	} else if uint64(index) < uint64(len(m.functions)) {
		index = m.functions[index]
	}
	if uint64(index) < uint64(len(m.parameters)) { // otherwise the runtime refuses the module
		parameters, results := int64(m.parameters[index]), int64(m.results[index])
		f.operations += 2 * (parameters + results)
		f.height += results - parameters
	}
}

func (f *functionShape) addBlocks(blocks, edges int64) {
	f.blocks += blocks
	f.edges += edges
	f.live += blocks * (f.height + f.checked)
}

func (f *functionShape) addControl(m *module, op byte, r *reader) {
	innermost := &f.scopes[len(f.scopes)-1]
	switch op {
	case opBlock, opLoop, opIf:
		f.enter(m, op, r)
	case opElse:
		f.addBranch(0)
		f.height = innermost.height + innermost.parameters
		f.checked = innermost.checkedAtStart
	case opEnd:
		f.operandMoves += innermost.results
		f.height = innermost.height + innermost.results
		f.checked = min(f.checked, innermost.checkedAtEnd)
		if innermost.loop {
			f.loops--
		}
		f.scopes = f.scopes[:len(f.scopes)-1]
		f.addBlocks(1, 1)
	case opBr, opBrIf:
		f.addBranch(r.u32())
	case opBrTable:
		for range r.count() + 1 {
			f.addBranch(r.u32())
		}
	case opReturn:
		f.operandMoves += f.scopes[0].results
	}
}

func (f *functionShape) enter(m *module, op byte, r *reader) {
	inside := scope{loop: op == opLoop, checkedAtStart: f.checked, checkedAtEnd: math.MaxInt64}
	const nothing = typeNothing - 0x80 // as a signed number
	switch signature := r.signed(33); {
	case signature >= 0:
		inside.parameters = int64(m.parameters[signature])
		inside.results = int64(m.results[signature])
	case signature != nothing:
		inside.results = 1
	}
	inside.height = max(f.height-inside.parameters, 0)
	f.scopes = append(f.scopes, inside)
	f.operandMoves += inside.parameters
	if op == opLoop {
		f.loops++
		f.deepestLoops = max(f.deepestLoops, f.loops)
	}
	if op != opBlock {
		f.addBlocks(2, 1)
	}
}

// addBranch counts an edge to the scope so many scopes out.
func (f *functionShape) addBranch(depth uint32) {
	target := &f.scopes[len(f.scopes)-1-int(depth)]
	if target.loop {
		f.operandMoves += target.parameters
	} else {
		f.operandMoves += target.results
		target.checkedAtEnd = min(target.checkedAtEnd, f.checked)
	}
	f.addBlocks(1, 1)
}
